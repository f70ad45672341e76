package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// Change is an entry that raised the revision, or one that changed users, roles or authentication.
type Change struct {
	continuous.RestorePoint
	Request *pb.InternalRaftRequest
	Events  []proto.Event
	// Access describes an entry of the second kind, which has no events.
	Access string
	// TimeDoubtful says that the backup cannot vouch for Time.
	TimeDoubtful bool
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

// awaitOutcomes asks for the answers of the commands that can change keys or access.
func awaitOutcomes(commands []proto.Command) []outcome {
	outcomes := make([]outcome, len(commands))
	for i := range commands {
		r := commands[i].Request
		if r.GetPut() != nil || r.GetDeleteRange() != nil || r.GetTxn() != nil || r.GetLeaseRevoke() != nil ||
			describeAccessChange(r) != "" {
			commands[i].Answer = &outcomes[i]
		}
	}
	return outcomes
}

// report gives the events of each revision to the first command that was answered with it.
func (r *playback) report(commands []proto.Command, details []detail, outcomes []outcome, events []proto.Event) error {
	for i, o := range outcomes {
		request := commands[i].Request
		access := describeAccessChange(request)
		n := 0
		for n < len(events) && events[n].Version.Main == o.revision {
			n++
		}
		if n == 0 && (access == "" || o.revision == 0) {
			continue
		}
		at := continuous.RestorePoint{Index: commands[i].Index, Revision: o.revision, Time: details[i].time}
		if err := r.changed(Change{RestorePoint: at, Request: request, Events: events[:n], Access: access}); err != nil {
			return err
		}
		events = events[n:]
	}
	return nil
}

// Changes calls f for each change between two bounds, which are included; a zero bound is open. It warns of gaps, and
// goes on after a damaged object with the next base, but then ends with an error. It removes the database at path.
func (r Replayer) Changes(ctx context.Context, chains []*continuous.Chain, from, to Target, path string,
	f func(Change) error) error {
	l := changeLog{Replayer: r, from: from, to: to, path: path, changed: f}
	spans, err := l.choose(ctx, chains)
	if err != nil {
		return err
	}
	for _, s := range byStart(spans) {
		if err := l.walk(ctx, s); err != nil {
			return err
		}
	}
	if last := spans[len(spans)-1]; !to.Latest() && l.to.compare(last.To) > 0 {
		r.warn(fmt.Errorf("the backup has no changes after %v", last.To))
	}
	return withKeyAdvice(errors.Join(l.faults...))
}

// choose returns the spans between the bounds, and locates the bounds in their history. Of several histories it takes
// the one that "latest" means, unless a bound is a revision.
func (l *changeLog) choose(ctx context.Context, chains []*continuous.Chain) (spans []span, err error) {
	var found []continuous.Timeline
	var bounds [2]location
	all := continuous.Timelines(chains)
	if newest, err := Newest(all); err == nil { // it need not have the last time
		rest := slices.DeleteFunc(all, func(h continuous.Timeline) bool { return h[0] == newest[0] })
		all = slices.Insert(rest, 0, newest)
	}
	for _, candidate := range slices.Backward(all) {
		from, fromErr := l.locate(ctx, candidate, l.from)
		to, toErr := l.locate(ctx, candidate, l.to)
		if err := cmp.Or(fromErr, toErr); err != nil {
			return nil, err
		}
		if from.doubt != nil {
			from.target = from.target.between(from.doubt.Low, from.doubt.Low)
		}
		if to.doubt != nil {
			to.target = to.target.between(to.doubt.High, to.doubt.High)
		}
		if between := slices.DeleteFunc(spansOf(candidate), func(s span) bool {
			return !from.target.Latest() && from.target.compare(s.To) > 0 || to.target.compare(s.From) < 0
		}); len(between) > 0 {
			found, spans, bounds = slices.Insert(found, 0, candidate), between, [2]location{from, to}
		}
	}
	_, err = Newest(found)
	switch {
	case len(found) == 0 && l.from.Latest():
		return nil, uncovered(chains, l.to)
	case len(found) == 0:
		return nil, uncovered(chains, l.from)
	case err != nil || len(found) > 1 && l.from.Revision+l.to.Revision != 0:
		return nil, ambiguous("the changes", found)
	case len(found) > 1:
		l.warn(fmt.Errorf("these are the changes since the cluster was restored; those before are in:%s",
			Describe(found[1:])))
	}
	for _, b := range bounds {
		if b.doubt != nil {
			l.warn(fmt.Errorf("%s; all of those are included", b.doubt.summary()))
		}
	}
	l.from, l.to = bounds[0].target, bounds[1].target
	l.chronology, err = l.Chronology(ctx, found[0], QuickScanMax)
	return spans, err
}

// changeLog is the state of Changes.
type changeLog struct {
	Replayer
	from, to   Target
	path       string
	changed    func(Change) error
	chronology continuous.Chronology
	// seen is the last moment that has been replayed.
	seen   continuous.RestorePoint
	faults []error
}

// walk reports the changes of a span. It begins at the last base before the lower bound, or else at the first.
func (l *changeLog) walk(ctx context.Context, s span) error {
	var starts []start
	for _, base := range s.Bases {
		at := base.Base.At
		if !l.from.Latest() && l.from.compare(at) > 0 || at.Index <= l.seen.Index {
			starts = slices.Insert(starts, 0, start{s, base})
		} else if l.to.compare(at) >= 0 {
			starts = append(starts, start{s, base})
		}
	}
	for len(starts) > 0 {
		err := l.replay(ctx, starts)
		if !continuous.Unusable(err) {
			if err == nil && s.Fault != nil && l.to.compare(s.To) > 0 {
				l.faults = append(l.faults, s.Fault)
			}
			return err
		}
		l.faults = append(l.faults, err)
		if _, unopened := errors.AsType[noBase](err); unopened {
			break
		}
		starts = slices.DeleteFunc(starts, func(s start) bool { return s.base.Base.At.Index <= l.seen.Index })
	}
	return nil
}

// precedes reports whether a change is before the lower bound. The entry of the bound's own state is, unless it has the
// bound's very time.
func (l *changeLog) precedes(m continuous.RestorePoint) bool {
	if l.from.located && m.Index == l.from.low.Index {
		return !m.Time.Equal(l.from.Time.Truncate(time.Millisecond))
	}
	return !l.from.Latest() && l.from.compare(m) > 0
}

// noBase wraps the errors of all bases that were tried.
type noBase struct{ error }

func (e noBase) Unwrap() error { return e.error }

func (l *changeLog) replay(ctx context.Context, starts []start) error {
	store, from, err := l.openFirst(ctx, starts, l.path, l.to.Revision)
	if err != nil {
		return noBase{err}
	}
	switch at := from.base.Base.At; {
	case l.seen.Index != 0 && at.Revision > l.seen.Revision:
		l.warn(fmt.Errorf("the backup lacks the changes after %v, up to %v", l.seen, at))
	case l.seen.Index == 0 && at.Revision > 1 && (l.from.Latest() || l.from.compare(at) <= 0):
		l.warn(fmt.Errorf("the changes begin after %v", at))
	}
	playback := l.newPlayback(store, from, l.to)
	playback.changed = func(c Change) error {
		if c.Index <= l.seen.Index || l.precedes(c.RestorePoint) {
			return nil
		}
		c.TimeDoubtful = l.chronology.Doubts(from.chain, c.Index)
		return l.changed(c)
	}
	err = playback.replay(ctx, l.phase("Replaying"))
	if playback.at.Index > l.seen.Index {
		l.seen = playback.at
	}
	return errors.Join(err, discard(store, l.path))
}
