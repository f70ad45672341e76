package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/kv"
)

// diffsView shows a key's changes up to a revision, the newest first. The last one alone would often not do: after
// somebody changes a Deployment's image, its controller writes the status several times.
//
// A row of a list of changes passes on the parameters of its period, and sets "recreated" if it counts a deletion.
type diffsView struct {
	Key, Caution string
	Hidden       bool
	Changes      []keyChange
	Times        *pageTimes
	// UpTo is the revision at which the list begins, and Older that at which it goes on, unless they are 0.
	UpTo, Older int64
	// Start is nil unless the period goes on beyond this page.
	Start *periodStart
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

// periodStart is a key as it was before the period of a list of changes.
type periodStart struct {
	// Revision is the last one before the period.
	Revision           int64
	Compacted, Missing bool
	Version            link
	// Diff leads from then to the newest change of the page.
	Diff   *diffView
	Revert string
}

func (v *visit) diffs() (err error) {
	key := v.Here.Get("key")
	v.locate(key)
	view := &diffsView{Key: key, Caution: changes.RevertCaution(key), Hidden: v.hides(key)}
	view.UpTo, err = v.pinned()
	if err != nil {
		return err
	}
	first, err := v.revisionIn("first")
	if err != nil {
		return err
	}
	newest, present, err := v.read(key, view.UpTo)
	if err != nil {
		return err
	}
	last := cmp.Or(view.UpTo, present)
	deletions, err := v.deletionsOf(key, first, last)
	if err != nil {
		return err
	}
	if err := v.addChanges(view, newest, deletions); err != nil {
		return err
	}
	if len(view.Changes) == 0 {
		v.redirect(keyLink(key).At("rev", v.Revision))
		return nil
	}
	if c := &view.Changes[0]; v.Revision == 0 && newest != nil {
		c.Version = c.Version.On("match").Without("rev").At("at", last) // so that the link outlasts the next write
	}
	if first > 1 && view.Older >= first {
		if err := v.addPeriodStart(view, first, newest); err != nil {
			return err
		}
	}
	view.Times = v.readTimes()
	return render(v, http.StatusOK, "diffs", view)
}

// deletionsOf returns as many of the key's last deletions as a page can show. No read finds them, and a watch is costly
// on etcd, so it looks only if the list of changes has seen the key created again.
func (v *visit) deletionsOf(key string, first, last int64) (revisions []int64, err error) {
	if v.Here.Get("recreated") == "" || v.Source.Alone != "" {
		return nil, nil
	}
	err = v.replay(label{"Show only the latest changes", v.Here.Without("recreated")}, func(ctx context.Context) error {
		_, err := kv.Deletions(ctx, v.env, v.Source.Client, []byte(key), nil, max(first, 1), last,
			func(_ []byte, revision int64) {
				revisions = append(revisions[max(len(revisions)-pageVersions, 0):], revision)
			})
		return err
	})
	return revisions, err
}

// addChanges goes back from the newest version. From a creation, it goes on at the deletion before it.
func (v *visit) addChanges(view *diffsView, after *mvccpb.KeyValue, deletions []int64) error {
	var size int
	began := time.Now()
	view.Older = view.UpTo
	for len(view.Changes) < pageVersions && size < valuesBytesMax && time.Since(began) < listBudget {
		before, err := v.addChange(view, after)
		if err != nil {
			return err
		}
		if before == nil {
			earlier, _ := slices.BinarySearch(deletions, view.Older+1)
			if earlier == 0 || after == nil {
				view.Older = 0
				break
			}
			view.Older = deletions[earlier-1]
		}
		size += len(before.GetValue())
		after = before
	}
	return nil
}

// addPeriodStart spares the user the pages between a busy key's last change and its last good version.
func (v *visit) addPeriodStart(view *diffsView, first int64, newest *mvccpb.KeyValue) error {
	before, _, err := v.read(view.Key, first-1)
	start := &periodStart{Revision: first - 1, Compacted: errors.Is(err, rpctypes.ErrCompacted)}
	view.Start = start
	if start.Compacted {
		return nil
	}
	start.Missing = before == nil
	start.Version = keyLink(view.Key).With("reveal", v.Here.Get("reveal")).At("rev", start.Revision)
	start.Revert = v.revertCommand(view.Key, first)
	if !view.Hidden && !start.Missing {
		start.Diff = v.compare(before.Value, newest.GetValue()).ofKey(true, newest != nil)
	}
	return err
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
	case err != nil && !c.Compacted:
		return nil, err
	case c.Compacted && after == nil: // nothing is left of the key, or of its deletion
		v.Gone = c.Revision - 1
		return nil, nil
	case before == nil && after == nil:
		return nil, nil
	case !c.Compacted:
		c.Revert = v.revertCommand(view.Key, c.Revision)
		if !view.Hidden {
			c.Diff = v.compare(before.GetValue(), after.GetValue()).ofKey(before != nil, after != nil)
		}
	}
	view.Changes = append(view.Changes, c)
	view.Older = c.Revision - 1
	return before, nil
}
