package pages

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"troupe/actors"
	"troupe/gateway/internal/pages/health"
)

const (
	// rateIntervalMax is the longest interval between two samples from which rates are computed. A rate over a longer
	// interval would not describe the current load.
	rateIntervalMax = 30 * time.Second
	// recentSpan is the minimum time between the baselines history.older and history.newer. The "recent" quantiles
	// therefore cover up to twice this time.
	recentSpan = 30 * time.Second
)

func (p *Pages) sampleActors() (*actorsView, time.Duration) {
	picture, s := p.cfg.Member.Actors(actorsPerKindMax), p.cfg.Member.State()
	v := p.history.next(picture)
	v.Member = memberView{ID: p.cfg.ID.String(), ClusterID: p.cfg.ClusterID.String(), Name: p.self().Name,
		Version: p.cfg.Version, Leader: s.Raft.Leader == p.cfg.ID, Ready: s.Ready, Term: uint64(s.Raft.Term),
		Revision: int64(s.Revision), Applied: uint64(s.Applied)}
	if p.cfg.Recorder != nil {
		counts := p.cfg.Recorder.Requests.Counts()
		v.Requests, p.requests = viewRequests(p.requests, counts, v.IntervalSeconds), counts
	}
	v.Gateway, v.Health, v.ClusterProblems = p.cfg.Member.Load(), health.Summarize(p.cfg.Member), []string{}
	if p.cluster != nil {
		v.ClusterProblems = p.cluster.Problems()
	}
	return v, picture.Took
}

// history keeps the counters of earlier samples. Rates are computed from the difference between current and previous.
// The "recent" quantiles are computed from the difference between current and older. Once newer is recentSpan old, it
// replaces older, and current replaces newer.
type history struct{ current, previous, newer, older baseline }

// baseline has the counters of one sample.
type baseline struct {
	at       time.Time
	counters map[subject]*actors.Stats
}

// subject identifies either one actor or one kind of actor. Only one of its fields is set.
type subject struct{ actor, kind string }

// next records a sample and returns the part of the view that is about actors.
func (h *history) next(picture *actors.Picture) *actorsView {
	now := picture.At
	h.previous, h.current = h.current, baseline{now, map[subject]*actors.Stats{}}
	if interval := now.Sub(h.previous.at); interval <= 0 || interval > rateIntervalMax {
		h.previous = baseline{}
	}
	v := &actorsView{Time: now, PictureSeconds: picture.Took.Seconds(), IntervalSeconds: h.age(h.previous.at),
		RecentSeconds: h.age(h.older.at), Timeline: viewTimeline(picture)}
	for i := range picture.Kinds {
		v.Totals.Actors += picture.Kinds[i].Living
		v.Kinds = append(v.Kinds, h.kind(&picture.Kinds[i]))
		for _, j := range picture.Kinds[i].Jobs {
			v.Totals.StuckJobs += j.Stuck
		}
	}
	count := map[actors.Condition]int{}
	for i := range picture.Actors {
		s := &picture.Actors[i]
		a := h.actor(subject{actor: s.Name}, s, s.Condition(now))
		v.Actors = append(v.Actors, a)
		if a.Condition != jobStuck {
			count[a.rank]++
		}
	}
	slices.SortStableFunc(v.Actors, func(a, b actorView) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(b.Condition, a.Condition)) // "stuck" before "job stuck"
	})
	v.Totals.Full, v.Totals.Stuck, v.Totals.Strained = count[actors.Full], count[actors.Stuck], count[actors.Strained]
	if h.older.counters == nil {
		h.older, h.newer = h.current, h.current
	} else if now.Sub(h.newer.at) >= recentSpan {
		h.older, h.newer = h.newer, h.current
	}
	return v
}

// kind returns the view of one kind of actor. It treats the kind's totals as if they were the counters of one actor.
func (h *history) kind(k *actors.KindStats) kindView {
	sums := &actors.Stats{Kind: k.Kind, Handled: k.Handled, Work: k.Work, BusySince: k.BusySince}
	for _, l := range k.Lanes {
		sums.Lanes = append(sums.Lanes, l.LaneStats)
	}
	a := h.actor(subject{kind: k.Kind}, sums, k.Worst)
	v := kindView{Kind: k.Kind, Component: a.Component, Condition: a.Condition, Actors: k.Living, Busy: k.Busy,
		Full: k.Full, BusySeconds: h.age(k.BusySince), BusyWith: k.BusyWith,
		Handled: k.Handled, Rate: a.Rate, Turns: k.Turns, Restarts: k.Restarts, Work: a.Work, Jobs: h.jobSums(k.Jobs)}
	for i, l := range k.Lanes {
		a.Lanes[i].Fill = l.FillMax
		v.Lanes = append(v.Lanes, kindLaneView{a.Lanes[i], l.DepthMax, l.BytesMax})
	}
	return v
}

func (h *history) actor(key subject, s *actors.Stats, condition actors.Condition) actorView {
	h.current.counters[key] = s
	// Without an older baseline, compare s with itself, so that nothing counts as recent.
	previous, older := h.previous.counters[key], cmp.Or(h.older.counters[key], s)
	v := actorView{Name: s.Name, Kind: s.Kind, Component: componentOf(s.Kind), Fill: s.Fill(),
		BusySeconds: h.age(s.BusySince), BusyWith: s.BusyWith, Handled: s.Handled, Turns: s.Turns,
		Ticks: s.Ticks, Restarts: s.Restarts, Retiring: s.Retiring, Pinned: s.Pinned,
		OnPanic: s.OnPanic.String(), Work: times(s.Work, older.Work)}
	if previous != nil {
		v.Rate = h.rate(previous.Handled, s.Handled)
	}
	for i, l := range s.Lanes {
		lane := laneView{Lane: l.Lane.String(), Policy: l.Policy, Depth: l.Depth, Bound: l.Bound.Messages, Bytes: l.Bytes,
			BytesBound: l.Bound.Bytes, Fill: l.Fill(), HighWater: l.HighWater, Admitted: l.Admitted, Rejected: l.Rejected,
			Dropped: l.Dropped, Coalesced: l.Coalesced, Resynced: l.Resynced, Whispered: l.Whispered, Aborted: l.Aborted,
			Wait: times(l.Wait, laneAt(older, i).Wait)}
		if previous != nil {
			lane.Overflowed = h.rate(overflow(laneAt(previous, i)), overflow(l))
		}
		// A mailbox overflow since the previous sample worsens the actor's condition, even if the queue has drained since.
		// With a slow client it is normal that messages are dropped, or replaced by a marker to resynchronize. So those count
		// only as Strained. A rejection is an error for the sender, and counts as Full.
		switch {
		case lane.Overflowed == nil || *lane.Overflowed == 0:
		case l.Rejected > laneAt(previous, i).Rejected:
			condition = max(condition, actors.Full)
		default:
			condition = max(condition, actors.Strained)
		}
		v.Lanes = append(v.Lanes, lane)
	}
	v.rank, v.Condition, v.Jobs = condition, conditionName(condition, s.BusySince, h.current.at), h.jobs(s.Jobs)
	return v
}

// laneAt returns the statistics of lane i, or zeroes if s has no such lane. That happens if s is from an earlier actor
// with the same name.
func laneAt(s *actors.Stats, i int) actors.LaneStats {
	if i >= len(s.Lanes) {
		return actors.LaneStats{}
	}
	return s.Lanes[i]
}

// rate returns a counter's increase per second since the previous sample, or nil if the counter was reset.
func (h *history) rate(before, after uint64) *float64 {
	if after < before {
		return nil
	}
	return new(float64(after-before) / h.age(h.previous.at))
}

func (h *history) age(since time.Time) float64 {
	if since.IsZero() {
		return 0
	}
	return max(h.current.at.Sub(since).Seconds(), 0)
}

func overflow(l actors.LaneStats) uint64 { return l.Rejected + l.Dropped + l.Resynced }

func times(all, earlier actors.Histogram) timesView {
	recent := all.Since(&earlier)
	return timesView{all.Count(), all.Quantile(0.5).Seconds(), all.Quantile(0.99).Seconds(),
		recent.Count(), recent.Quantile(0.5).Seconds(), recent.Quantile(0.99).Seconds()}
}

// componentOf returns the component that a kind of actor belongs to, which is the first path segment of the kind. The
// backend counts as part of the store.
func componentOf(kind string) string {
	first, _, _ := strings.Cut(kind, "/")
	if first == "backend" {
		return "store"
	}
	return first
}
