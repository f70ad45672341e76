package console

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/console/cluster"
)

// folderPages names the pages that read all keys under a prefix.
var folderPages = []string{"keys", "changes", "lock"}

// detour handles two errors of a GET request by showing a related page instead. After a compacted revision, that page
// shows what still exists. After a denied read of a folder, which is a key prefix, it shows the parts that the user may
// read. detour returns any other error unchanged.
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

// leaveCompacted redirects a request for a compacted revision to the corresponding page without that revision. This
// case is common, because under Kubernetes any revision is compacted within ten minutes. The URL parameter "gone" makes
// the new page tell the user which revision was compacted.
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
	// Show the key's page, so that a download or a put-back never acts on another version than the requested one.
	if to.Get("key") != "" && to.page != "diffs" {
		to = to.On("key")
	}
	v.redirect(to)
	return nil
}
