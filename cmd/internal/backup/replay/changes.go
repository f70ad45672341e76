package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
)

// Change is an entry that raised the revision.
type Change struct {
	archive.Moment
	Request *pb.InternalRaftRequest
	Events  []proto.Event
}

// outcome is the revision after a request, or 0 if that failed. It implements proto.Answer.
type outcome struct{ revision proto.Revision }

func (o *outcome) Fail(error) {}

func (o *outcome) Send(r *proto.Result) {
	if r != nil {
		o.revision = r.Revision
		release(r)
	}
}

// awaitOutcomes asks for the answers of the commands that can change keys.
func awaitOutcomes(commands []proto.Command) []outcome {
	outcomes := make([]outcome, len(commands))
	for i := range commands {
		r := commands[i].Request
		if r.GetPut() != nil || r.GetDeleteRange() != nil || r.GetTxn() != nil || r.GetLeaseRevoke() != nil {
			commands[i].Answer = &outcomes[i]
		}
	}
	return outcomes
}

// report gives the events of each revision to the first command that was answered with it.
func (r *run) report(commands []proto.Command, details []detail, outcomes []outcome, events []proto.Event) error {
	for i, o := range outcomes {
		n := 0
		for n < len(events) && events[n].Version.Main == o.revision {
			n++
		}
		if n == 0 {
			continue
		}
		at := archive.Moment{Index: commands[i].Index, Revision: o.revision, Time: details[i].time}
		if err := r.changed(Change{at, commands[i].Request, events[:n]}); err != nil {
			return err
		}
		events = events[n:]
	}
	return nil
}

// Changes calls f for each change between two bounds, which are included; a zero bound is open. It warns of gaps, and
// goes on after a damaged object with the next base, but then ends with an error. It removes the database at path.
func (r Replayer) Changes(ctx context.Context, chains []*archive.Chain, from, to Target, path string,
	f func(Change) error) error {
	spans, err := spansBetween(chains, from, to)
	if err != nil {
		return err
	}
	h := history{Replayer: r, from: from, to: to, path: path, changed: f}
	for _, s := range byStart(spans) {
		if err := h.walk(ctx, s); err != nil {
			return err
		}
	}
	if last := spans[len(spans)-1]; !to.Latest() && to.compare(last.To) > 0 {
		r.warn(fmt.Errorf("the backup has no changes after %v", last.To))
	}
	return withKeyAdvice(errors.Join(h.faults...))
}

// spansBetween returns the spans of the one series that has moments between the bounds.
func spansBetween(chains []*archive.Chain, from, to Target) ([]span, error) {
	between := func(series []*archive.Chain) []span {
		return slices.DeleteFunc(spansOf(series), func(s span) bool {
			return !from.Latest() && from.compare(s.To) > 0 || to.compare(s.From) < 0
		})
	}
	series := slices.DeleteFunc(bySeries(chains), func(s []*archive.Chain) bool { return len(between(s)) == 0 })
	switch {
	case len(series) > 1:
		return nil, ambiguous("the changes", series)
	case len(series) == 1:
		return between(series[0]), nil
	case from.Latest():
		return nil, uncovered(chains, to)
	}
	return nil, uncovered(chains, from)
}

// history is the state of Changes.
type history struct {
	Replayer
	from, to Target
	path     string
	changed  func(Change) error
	// seen is the last moment that has been replayed.
	seen   archive.Moment
	faults []error
}

// walk reports the changes of a span. It begins at the last base before the lower bound, or else at the first.
func (h *history) walk(ctx context.Context, s span) error {
	var starts []start
	for _, base := range s.Bases {
		at := base.Base.At
		if !h.from.Latest() && h.from.compare(at) > 0 || at.Index <= h.seen.Index {
			starts = slices.Insert(starts, 0, start{s, base})
		} else if h.to.compare(at) >= 0 {
			starts = append(starts, start{s, base})
		}
	}
	for len(starts) > 0 {
		err := h.replay(ctx, starts)
		if !archive.Unusable(err) {
			if err == nil && s.Fault != nil && h.to.compare(s.To) > 0 {
				h.faults = append(h.faults, s.Fault)
			}
			return err
		}
		h.faults = append(h.faults, err)
		if _, unopened := errors.AsType[noBase](err); unopened {
			break
		}
		starts = slices.DeleteFunc(starts, func(s start) bool { return s.base.Base.At.Index <= h.seen.Index })
	}
	return nil
}

// noBase wraps the errors of all bases that were tried.
type noBase struct{ error }

func (e noBase) Unwrap() error { return e.error }

func (h *history) replay(ctx context.Context, starts []start) error {
	store, from, err := h.openFirst(ctx, starts, h.path, h.to.Revision)
	if err != nil {
		return noBase{err}
	}
	switch at := from.base.Base.At; {
	case h.seen.Index != 0 && at.Revision > h.seen.Revision:
		h.warn(fmt.Errorf("the backup lacks the changes after %v, up to %v", h.seen, at))
	case h.seen.Index == 0 && at.Revision > 1 && (h.from.Latest() || h.from.compare(at) <= 0):
		h.warn(fmt.Errorf("the changes begin after %v", at))
	}
	run := h.newRun(store, from, h.to)
	run.changed = func(c Change) error {
		if c.Index <= h.seen.Index || !h.from.Latest() && h.from.compare(c.Moment) > 0 {
			return nil
		}
		return h.changed(c)
	}
	err = run.replay(ctx, h.phase("Replaying"))
	if run.at.Index > h.seen.Index {
		h.seen = run.at
	}
	return errors.Join(err, discard(store, h.path))
}
