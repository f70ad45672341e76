package console

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/console/cluster"
)

// folderPages read all keys of a prefix.
var folderPages = []string{"keys", "changes", "lock"}

// detour shows the nearest useful page in place of one that has failed, or returns the error.
func (v *visit) detour(err error) error {
	switch {
	case err == nil || v.r.Method != http.MethodGet:
		return err
	case errors.Is(err, rpctypes.ErrCompacted):
		return v.leaveCompacted(err)
	case cluster.Denied(err) && v.Source.Client != nil && slices.Contains(folderPages, v.Here.page):
		return v.showParts(err)
	}
	return err
}

// leaveCompacted leads from a compacted revision to what still exists. Under Kubernetes, any link with a revision is
// that old within ten minutes. The parameter "gone" makes the next page say what has happened.
func (v *visit) leaveCompacted(err error) error {
	if base := v.Here.Get("base"); base != "" {
		v.redirect(v.Here.With("base", "").With("gone", base))
		return nil
	}
	gone := cmp.Or(v.Here.Get("at"), v.Here.Get("rev"))
	if gone == "" {
		return err
	}
	to := v.Here.Without("rev", "at", "top", "skip", "do").With("gone", gone)
	if to.Get("key") != "" && to.page != "diffs" { // never download or put back another version than was asked for
		to = to.On("key")
	}
	v.redirect(to)
	return nil
}
