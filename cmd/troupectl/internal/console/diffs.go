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

// diffsView is the data of the page that shows one key's changes up to a revision, newest first. The last change alone
// is often not enough: after somebody changes a Kubernetes Deployment's image, its controller writes the status several
// times.
//
// If the page is opened from a row in the list of a prefix's changed keys, its URL has the parameters that select that
// list's period of revisions. The URL also has "recreated" if the key was deleted and created again in that period.
type diffsView struct {
	Key, Caution string
	Hidden       bool
	Changes      []keyChange
	Times        *pageTimes
	// UpTo is the newest revision that the page covers, or 0 for the present. Older is the revision at which the next page
	// of older changes begins, or 0 if there is no such page.
	UpTo, Older int64
	// Start is the key's state before the period. It is nil unless the period reaches further back than this page.
	Start *periodStart
}

type keyChange struct {
	Kind     changes.Kind
	Revision int64
	// Version links to the value that the change has written or deleted.
	Version link
	// Compacted means that the key's state before this change has been compacted away.
	Compacted bool
	Diff      *diffView
	Revert    string
}

// periodStart describes a key's state just before the period that the user chose in a folder's list of changes.
type periodStart struct {
	// Revision is the last revision before the period.
	Revision           int64
	Compacted, Missing bool
	Version            link
	// Diff compares the value before the period with the value after the newest change on the page.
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
		// The page "match" opens the live key page if the key is unchanged, and this version after a later write.
		c.Version = c.Version.On("match").Without("rev").At("at", last)
	}
	if first > 1 && view.Older >= first {
		if err := v.addPeriodStart(view, first, newest); err != nil {
			return err
		}
	}
	view.Times = v.readTimes()
	return render(v, http.StatusOK, "diffs", view)
}

// deletionsOf returns the revisions of the key's latest deletions between first and last, in ascending order, and only
// as many as a page can show. Only a watch can find deletions, and a watch over old events is costly on etcd. So
// deletionsOf searches only if the URL has "recreated", by which the folder's list of changes signals that the key was
// deleted and created again.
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

// addChanges fills view.Changes by going back from the key's newest version, until the page is full or out of time.
// When it reaches the key's creation, it continues at the preceding revision in deletions, if there is one.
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

// addPeriodStart sets view.Start to the key's state before the revision first. That lets the user see and restore the
// last good version of a frequently written key, without paging through all the changes since.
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

// addChange appends one change to view.Changes, which lists a key's changes from newest to oldest. The argument after
// is the key's state at the revision view.Older, and the change is the write that produced this state. addChange
// returns the key's state before that change, and moves view.Older to just before the change. If after is nil,
// addChange appends a change only if the key was deleted at exactly view.Older.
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
	case c.Compacted && after == nil: // compaction has removed the key's last value, so a deletion cannot be shown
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
