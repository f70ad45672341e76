package actors

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// PeriodLength is the time that one Period covers.
	PeriodLength = 5 * time.Second
	// periodsKept is the number of periods that are kept. They cover ten minutes, and take 3 KiB for each kind of
	// actor.
	periodsKept = 120
	// For each kind of actor, the start and end times are kept of the last longTurnsKept turns that took at least
	// longTurnMin.
	longTurnsKept = 16
	longTurnMin   = 20 * time.Millisecond
	// peakBits is how many low bits of a cell in the ring buffer peaks hold the recorded maximum, which is enough for 12
	// days in microseconds. The high bits count how often the ring has wrapped around, which is enough for 300 years.
	peakBits = 40
	peakMax  = 1<<peakBits - 1
)

// Period has the maximum queue depth, mailbox wait and length of a turn (one call of Handle) among all actors with the
// same Spec.Kind, during one interval of PeriodLength. A wait or a turn counts for the period in which it ends. A turn
// that is still running counts for the current period.
type Period struct {
	Start time.Time
	// Depth is the greatest number of messages in one lane of a mailbox. The backlog of a ring's Reader is included
	// only in the current period.
	Depth int
	// Wait is the longest time that a sampled message spent in a mailbox. Every 64th message of a lane (one of the
	// mailbox's queues) is sampled, unless the previous sample is still waiting. Once a lane has had such a sample, the
	// first message that queues up behind a busy actor is sampled too. Lanes that the actor has muted with Self.Listen are
	// left out, because their messages wait by design.
	Wait time.Duration
	// Turn is the duration of the longest turn, which is one call of an actor's Handle.
	Turn time.Duration
}

// timeline has the last ten minutes of statistics for one kind of actor. The actors update it between their turns, so
// it needs no timer and no goroutine.
type timeline struct {
	depth, waitMicros, turnMicros peaks

	mu        sync.Mutex
	longTurns [longTurnsKept]struct{ began, ended int64 }
	next      int
}

// peaks is a ring buffer with the maximum value of each period. The low peakBits of a cell hold the value, and the high
// bits hold how often the ring has wrapped around. Any new value therefore compares greater than the cell's stale
// content from ten minutes ago, and the cells never need to be cleared.
type peaks [periodsKept]atomic.Uint64

// raise stores value as the maximum of the period that contains now, if it exceeds the maximum so far. Most calls only
// read the cell, so the many actors of one kind do not contend for it.
func (p *peaks) raise(now, value int64) {
	period := uint64(now) / uint64(PeriodLength)
	cell, raised := &p[period%periodsKept], (period/periodsKept)<<peakBits|uint64(min(max(value, 0), peakMax))
	old := cell.Load()
	for old < raised && !cell.CompareAndSwap(old, raised) {
		old = cell.Load()
	}
}

func (p *peaks) at(period int64) int64 {
	cell := p[period%periodsKept].Load()
	if int64(cell>>peakBits) != period/periodsKept {
		return 0
	}
	return int64(cell & peakMax)
}

func (t *timeline) noteTurn(began, ended int64) {
	took := time.Duration(ended - began)
	t.turnMicros.raise(ended, took.Microseconds())
	if took < longTurnMin {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.longTurns[t.next].began, t.longTurns[t.next].ended = began, ended
	t.next = (t.next + 1) % longTurnsKept
}

// periods returns the recorded periods, the oldest first. The last period also includes the current lane depths and the
// running turn, which are taken from present.
func (t *timeline) periods(base time.Time, now int64, present *KindStats) []Period {
	current := max(now, 0) / int64(PeriodLength)
	all := make([]Period, 0, periodsKept)
	for n := max(current-periodsKept+1, 0); n <= current; n++ {
		all = append(all, Period{Start: base.Add(time.Duration(n) * PeriodLength), Depth: int(t.depth.at(n)),
			Wait: time.Duration(t.waitMicros.at(n)) * time.Microsecond,
			Turn: time.Duration(t.turnMicros.at(n)) * time.Microsecond})
	}
	last := &all[len(all)-1]
	for i := range present.Lanes {
		last.Depth = max(last.Depth, present.Lanes[i].DepthMax)
	}
	if !present.BusySince.IsZero() {
		last.Turn = max(last.Turn, base.Add(time.Duration(now)).Sub(present.BusySince))
	}
	return all
}

// BusyBetween returns a lower bound for how long an actor was handling messages between from and to. The actor is
// identified by its Spec.Kind, which must have only one actor. Only the running turn (one call of Handle) and the last
// 16 turns that took 20 ms or more are counted.
func (s *System) BusyBetween(kind string, from, to time.Time) time.Duration {
	s.mu.Lock()
	i := slices.IndexFunc(s.members, func(m member) bool { return m.family().name == kind })
	if i < 0 {
		s.mu.Unlock()
		return 0
	}
	actor := s.members[i]
	s.mu.Unlock()
	first, last, busy := int64(from.Sub(s.base)), int64(to.Sub(s.base)), int64(0)
	if since := actor.stats().BusySince; !since.IsZero() {
		busy = max(last-max(int64(since.Sub(s.base)), first), 0)
		last -= busy // the turn may end now, and must not count twice
	}
	t := &actor.family().timeline
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, turn := range t.longTurns {
		busy += max(min(turn.ended, last)-max(turn.began, first), 0)
	}
	return time.Duration(busy)
}
