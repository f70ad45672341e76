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
	// Access describes a change to users, roles or authentication. Such a change has no Events.
	Access string
	// TimeDoubtful is set if Time is known to be unreliable.
	TimeDoubtful bool
}

// outcome receives the revision after a request has been applied. The revision stays 0 if the request failed. outcome
// implements proto.Answer.
type outcome struct{ revision proto.Revision }

func (o *outcome) Fail(error) {}

func (o *outcome) Send(r *proto.Result) {
	if r != nil {
		o.revision = r.Revision
		release(r)
	}
}

// awaitOutcomes returns one outcome per command. For each command that can change keys, users, roles or authentication,
// it makes the store send the result to that outcome.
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

// report calls r.changed for each command that changed keys or access. Several commands can have the same revision in
// their outcomes. The first of them created that revision, so it gets the revision's events.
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

// Changes calls f for each change between the bounds from and to, inclusive. A zero bound means no limit. Changes
// replays the backup into a temporary database at path, and removes that database afterwards.
//
// A gap in the backup causes a warning. After a corrupt object, Changes continues with the next base backup, and
// returns an error at the end.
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

// choose returns the spans (restorable ranges of the backup) between the bounds l.from and l.to. It also resolves a
// bound that is a time to restore points. If several timelines, which are backups of different clusters, have such
// spans, choose takes the timeline that Newest returns. Several timelines are an error if Newest cannot decide, or if a
// bound is a revision.
func (l *changeLog) choose(ctx context.Context, chains []*continuous.Chain) (spans []span, err error) {
	var found []continuous.Timeline
	var bounds [2]location
	all := continuous.Timelines(chains)
	if newest, err := Newest(all); err == nil { // put it first, even if another timeline ends at a later time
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
	// seen is the last restore point that has been replayed.
	seen   continuous.RestorePoint
	faults []error
}

// walk reports the changes in one span. It replays from the last base backup before the lower bound or, if there is
// none, from the span's first base backup.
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

// precedes reports whether the change at m is before the lower bound, and so must not be reported.
//
// If the bound is a time, l.from.low is the last entry that is known not to be later than that time. That entry itself
// counts as before the bound, unless its time equals the bound to the millisecond.
func (l *changeLog) precedes(m continuous.RestorePoint) bool {
	if l.from.located && m.Index == l.from.low.Index {
		return !m.Time.Equal(l.from.Time.Truncate(time.Millisecond))
	}
	return !l.from.Latest() && l.from.compare(m) > 0
}

// noBase is the error when no base backup could be opened. It wraps the errors of all that were tried.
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
