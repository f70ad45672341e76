package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// playback is the state of one replay from a base backup.
type playback struct {
	decoder
	store *Store
	// changed, if set, is called for each Change that the replay applies.
	changed func(Change) error

	// at is the restore point that the store has reached. checked is the last restore point whose revision has matched the
	// header of a segment or of the base backup.
	at, checked continuous.RestorePoint
	// reached is set if the replay has stopped at its target, rather than at the end of the span.
	reached bool
}

func (r Replayer) newPlayback(store *Store, from start, t Target) *playback {
	at := from.base.Base.At
	d := decoder{backup: r.Backup, from: from, target: t, membership: store.State().Membership}
	if starts := from.startsBefore(t); len(starts) > 0 {
		d.floor = starts[0].base.Base.At.Index
	}
	return &playback{decoder: d, store: store, at: at, checked: at}
}

// replay applies the entries up to the target or the end of the span.
func (r *playback) replay(ctx context.Context, progress func(done, total int64)) error {
	before := r.from.base.Base.LogBytes
	total := r.logBytes(ctx) - before
	for c := range r.chunks(ctx) {
		if c.segment == nil {
			return c.err
		}
		err := r.apply(ctx, c)
		switch {
		case errors.Is(err, errHalted):
			r.reached = true
			return nil
		case errors.Is(err, errCrashed):
			return unreplayable(c.segment.Name, err)
		case err != nil:
			return err
		}
		if err := cmp.Or(r.check(c.segment), c.err); err != nil {
			return err
		}
		r.reached = c.reached
		done := max(c.segment.Segment.LogBytes-before, 0)
		progress(done, max(done, total))
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if !r.reached && (r.at.Index < r.from.To.Index || r.at.Revision < r.from.To.Revision) {
		return continuous.Faulty(continuous.SegmentName(r.from.chain.Name, r.from.Last), continuous.ErrAltered,
			fmt.Sprint("it does not reach ", r.from.To))
	}
	return nil
}

// logBytes returns the LogBytes of the segment that holds the target. The result is used only to show progress.
func (r *playback) logBytes(ctx context.Context) (bytes int64) {
	first := r.from.base.Base.Segment + 1
	sort.Search(int(r.from.Last+1-first), func(i int) bool {
		h, err := r.backup.SegmentHeader(ctx, r.from.chain.Name, first+uint64(i))
		if err != nil {
			return true
		}
		passed := r.target.compare(h.Segment.End) < 0
		if passed || h.Segment.Number == r.from.Last {
			bytes = h.Segment.LogBytes
		}
		return passed
	})
	return bytes
}

// check compares the store's revision with the revision in a segment's End. It does nothing unless the store is exactly
// at the index of End.
func (r *playback) check(segment *continuous.Header) error {
	end := segment.Segment.End
	if end.Index != r.at.Index {
		return nil
	}
	if end.Revision != r.at.Revision {
		return unreplayable(segment.Name, fmt.Errorf("after entry %d the cluster had revision %d, and the replay has %d",
			end.Index, end.Revision, r.at.Revision))
	}
	r.checked = end
	if r.target.Time.IsZero() || !r.passed(end) {
		r.at = end
	}
	return nil
}

// apply executes a chunk's commands in batches, without passing a target revision.
//
// An entry raises the revision by at most one. So if n revisions are left until the target, a batch of n entries cannot
// pass it. Once the store is at the target revision, apply sends the entries one at a time. The store discards the
// first entry that would pass the target, and halts.
func (r *playback) apply(ctx context.Context, c chunk) error {
	for commands, details := c.commands, c.details; len(commands) > 0; {
		n := len(commands)
		if r.target.Revision != 0 {
			left := r.target.Revision - r.at.Revision
			n = int(min(proto.Revision(n), max(left, 1)))
			if left == 0 { // finish any compaction first, because the next entry may halt the store
				if err := r.store.settle(ctx); err != nil {
					return err
				}
			}
		}
		if err := r.execute(ctx, commands[:n], details[:n]); err != nil {
			return err
		}
		commands, details = commands[n:], details[n:]
	}
	return nil
}

func (r *playback) execute(ctx context.Context, commands []proto.Command, details []detail) error {
	last := details[len(details)-1]
	batch := &proto.Batch{Commands: commands, Membership: last.membership}
	for _, d := range details {
		batch.Bytes += d.bytes
	}
	var outcomes []outcome
	if r.changed != nil {
		outcomes = awaitOutcomes(commands)
	}
	events, err := r.store.Apply(ctx, batch)
	if err != nil {
		return err
	}
	state := r.store.State()
	r.at = continuous.RestorePoint{Index: state.Applied, Revision: state.Revision, Time: last.time}
	return r.report(commands, details, outcomes, events)
}
