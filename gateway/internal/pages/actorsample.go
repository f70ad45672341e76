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
	// rateIntervalMax is the longest period over which a rate still says something about the present.
	rateIntervalMax = 30 * time.Second
	// recentSpan is the least time between the two baselines of recent quantiles, which cover up to twice as much.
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

// history keeps earlier samples. Rates are taken since previous, and recent quantiles since older, which newer replaces
// after recentSpan.
type history struct{ current, previous, newer, older baseline }

// baseline has the counters of one sample.
type baseline struct {
	at       time.Time
	counters map[subject]*actors.Stats
}

// subject is an actor or a kind. The other field is empty.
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

// kind treats the sums of a kind as the counters of one actor.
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
	previous, older := h.previous.counters[key], cmp.Or(h.older.counters[key], s) // s itself: nothing is recent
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
		// Recent overflow counts whatever the depth is now. Drops and resyncs are normal with a slow client, but a
		// rejection is an error for its sender.
		switch {
		case lane.Overflowed == nil || *lane.Overflowed == 0:
		case l.Rejected > 0:
			condition = max(condition, actors.Full)
		default:
			condition = max(condition, actors.Strained)
		}
		v.Lanes = append(v.Lanes, lane)
	}
	v.rank, v.Condition, v.Jobs = condition, conditionName(condition, s.BusySince, h.current.at), h.jobs(s.Jobs)
	return v
}

// laneAt returns zeroes for a lane that an earlier actor of the same name lacked.
func laneAt(s *actors.Stats, i int) actors.LaneStats {
	if i >= len(s.Lanes) {
		return actors.LaneStats{}
	}
	return s.Lanes[i]
}

// rate returns nil if the counter was reset.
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

// componentOf returns the first path segment of a kind. The backend belongs to the store.
func componentOf(kind string) string {
	first, _, _ := strings.Cut(kind, "/")
	if first == "backend" {
		return "store"
	}
	return first
}
