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
	// periodsKept makes ten minutes, in 3 KiB for each kind of actor.
	periodsKept = 120
	// A kind remembers the exact times of its last longTurnsKept turns that took at least longTurnMin.
	longTurnsKept = 16
	longTurnMin   = 20 * time.Millisecond
	// peakBits holds 12 days in microseconds, and leaves enough bits to count laps for 300 years.
	peakBits = 40
	peakMax  = 1<<peakBits - 1
)

// Period has the worst that any actor of a kind saw during PeriodLength. A wait or a turn counts when it ends, and a
// running turn counts for the current period.
type Period struct {
	Start time.Time
	// Depth is the greatest number of messages in a lane. Rings count only in the current period.
	Depth int
	// Wait is the longest measured time in a mailbox. Every 64th message is measured and, from then on, the first that
	// finds its actor busy. A lane to which the actor does not listen is left out, because it waits by design.
	Wait time.Duration
	// Turn is the longest turn.
	Turn time.Duration
}

// timeline is the recent past of a kind. Actors write it between turns, so it needs no timer and no goroutine.
type timeline struct {
	depth, waitMicros, turnMicros peaks

	mu        sync.Mutex
	longTurns [longTurnsKept]struct{ began, ended int64 }
	next      int
}

// peaks is a ring with the greatest value of each period. A cell has the number of the lap around the ring above its
// value, so any new value exceeds one of ten minutes ago, and nobody has to clear the cells.
type peaks [periodsKept]atomic.Uint64

// raise usually only reads, so the many actors of one kind do not contend.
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

// periods returns the recorded periods, and adds to the last what present shows.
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

// BusyBetween returns a lower bound of the time between from and to that the only actor of a kind spent in turns. It
// counts the running turn and the last 16 that took 20 ms or more.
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
