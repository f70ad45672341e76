package console

import (
	"errors"
	"net/http"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/changes"
)

// diffsView shows a key's changes up to a revision, the newest first. The last one alone would often not do: after
// somebody changes a Deployment's image, its controller writes the status several times.
type diffsView struct {
	Key, Caution string
	Hidden       bool
	Changes      []keyChange
	Times        *pageTimes
	// Older is the revision at which the list goes on, unless it is 0.
	Older int64
}

type keyChange struct {
	Kind     changes.Kind
	Revision int64
	// Version leads to the value that the change has written or deleted.
	Version link
	// Compacted says that the cluster no longer has the key as it was before.
	Compacted bool
	Diff      *diffView
	Revert    string
}

func (v *visit) diffs() error {
	key := v.Here.Get("key")
	v.locate(key)
	after, present, err := v.read(key, v.Revision)
	if err != nil {
		return err
	}
	view := &diffsView{Key: key, Caution: changes.RevertCaution(key), Hidden: v.hides(key), Older: v.Revision}
	var size int
	began := time.Now()
	for len(view.Changes) < pageVersions && size < valuesBytesMax && time.Since(began) < listBudget {
		before, err := v.addChange(view, after)
		if err != nil {
			return err
		}
		if before == nil {
			view.Older = 0
			break
		}
		size += len(before.Value)
		after = before
	}
	if len(view.Changes) == 0 {
		v.redirect(keyLink(key).At("rev", v.Revision))
		return nil
	}
	if newest := &view.Changes[0]; v.Revision == 0 {
		newest.Version = newest.Version.On("match").At("at", present) // so that the link outlasts the next write
	}
	view.Times = v.readTimes()
	return render(v, http.StatusOK, "diffs", view)
}

// addChange adds the change that left the key as it is at view.Older, and returns the key as it was before. For a
// missing key it adds only a deletion at that very revision.
func (v *visit) addChange(view *diffsView, after *mvccpb.KeyValue) (*mvccpb.KeyValue, error) {
	shown := keyLink(view.Key).With("reveal", v.Here.Get("reveal"))
	c := keyChange{Kind: changes.KindOf(after), Revision: after.GetModRevision(), Version: shown.At("rev", view.Older)}
	if after == nil {
		c.Revision = view.Older
		c.Version = shown.At("rev", c.Revision-1)
	}
	if c.Revision <= 1 {
		return nil, nil
	}
	before, _, err := v.read(view.Key, c.Revision-1)
	c.Compacted = errors.Is(err, rpctypes.ErrCompacted)
	switch {
	case err != nil && (!c.Compacted || after == nil):
		return nil, err
	case before == nil && after == nil:
		return nil, nil
	case !c.Compacted:
		c.Revert = changes.RevertCommand(v.env, view.Key, c.Revision)
		if !view.Hidden {
			c.Diff = v.compare(before.GetValue(), after.GetValue())
		}
	}
	view.Changes = append(view.Changes, c)
	view.Older = c.Revision - 1
	return before, nil
}
