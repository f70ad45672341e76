package backupactor

import (
	"math"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

const unbounded = time.Duration(math.MaxInt64 / 4)

// headClock relates the clock that dated the head, the chain's last segment, to this member's monotonic clock.
//
// When another member takes over a chain, the times in it jump by the difference between two wall clocks. A reader
// cannot tell a jump forwards from downtime, and would restore the wrong moment. So a member measures the difference
// while it follows the chain, and records it in its own run. It can only bound the difference; see compareClocks.
type headClock struct {
	// chain and first name the head's run.
	chain string
	first uint64
	// The monotonic clock is ahead of the run's wall clock by at least low and at most high.
	low, high time.Duration
	// zero is when the chain's elapsed time was 0. It is never too early, so no age is too high.
	zero time.Time
}

// step returns by how much a wall clock, which is offset ahead of the monotonic one, is known to be ahead of the run's.
// Of all differences within the bounds it takes the one nearest to zero, so that uncertainty never looks like a wrong
// clock. Bounds of 58 s and 61 s give 58 s; bounds of -1 s and 2 s give 0.
func (h headClock) step(offset time.Duration) time.Duration {
	return max(h.low+offset, min(0, h.high+offset))
}

// confirmQuorum asks a quorum whether this member has applied all that is committed. An entry is dated when it is
// applied, so only such confirmations show that its time is close to its commit. The question has its own timer: as a
// part of the upload rounds it would wait for a hanging object store, and correct times would become doubtful.
func (c *core) confirmQuorum() {
	if c.confirming || c.stop != notStopping {
		return
	}
	if c.ready {
		c.confirming = true
		c.emit(run{confirm{}})
	} else {
		c.emit(arm{confirmTimer, c.cfg.confirmInterval()})
	}
}

func (c *core) onConfirmed(m confirmed) {
	c.confirming = false
	if m.err == nil {
		c.times.confirm(m.asked, m.at)
		c.policyConfirmed = m.asked
	}
	if c.stop == notStopping {
		c.emit(arm{confirmTimer, c.cfg.confirmInterval()})
	}
}

// advance makes a segment the head.
func (c *core) advance(h *continuous.Header) {
	c.noteRecordedLoss(h)
	c.chain = position{head: h, moved: c.now, checked: c.now}
	c.noteRetention(h)
	if origin := h.Segment.Origin; origin != nil {
		c.origins[h.Series] = *origin
	}
	if h.Checksum != c.built.checksum {
		c.compareClocks(h)
		return
	}
	p := c.built.period
	c.chain.period = p
	c.headClock = headClock{h.Chain(), h.Segment.Run.First, -p.offset, -p.offset, c.headClock.zero}
}

// compareClocks narrows the bounds of headClock with a segment that another process has written.
//
// The segment's End says that at a time T, by the writer's clock, entry N was the latest. Members that keep up apply an
// entry at about the same moment. So by this member's clock, T lies after it applied N, and before it read the header.
// T also lies before it applied N+1, provided that the writer's run vouches for N: a writer that lagged may not have
// known of N+1.
//
// For example, m1 writes that entry 7 was the latest at 12:00:00. By its own clock, m2 applied entry 7 at 12:00:58 and
// entry 8 at 12:01:01. So m2's clock is between 58 s and 61 s ahead of m1's.
func (c *core) compareClocks(h *continuous.Header) {
	k, end, run := &c.headClock, h.Segment.End, h.Segment.Run
	if run == nil {
		run = &continuous.RunHeader{First: h.Segment.Number}
	}
	if k.chain != h.Chain() || k.first != run.First {
		*k = headClock{chain: h.Chain(), first: run.First, low: -unbounded, high: unbounded}
	}
	k.zero = c.now.Add(-time.Duration(run.ElapsedMillis) * time.Millisecond)
	k.high = min(k.high, c.now.Sub(end.Time))
	if at, known := c.times.appliedAt(end.Index); known {
		k.low = max(k.low, at.Sub(end.Time))
	}
	if at, known := c.times.appliedAt(end.Index + 1); known && !run.Since.Time.IsZero() && end.Index >= run.Since.Index {
		k.high = min(k.high, at.Sub(end.Time))
	}
}

// headTime returns the monotonic time of the head's End.
func (c *core) headTime() time.Time {
	offset := c.times.present().offset
	return c.chain.head.Segment.End.Time.Add(c.headClock.step(offset) - offset)
}

// elapsed returns for how long, at least, writers have been running in the chain.
func (c *core) elapsed() time.Duration { return c.now.Sub(c.headClock.zero) }

// nextRestorePoints returns the period of the next segment, and the moments that date its entries, by the wall clock.
//
// A segment belongs to one run, so it must not span two periods. If entries 11 to 30 wait, and the clock stepped after
// entry 20, the segment ends with 20. A segment without entries claims that nothing has changed, which a member that is
// cut off cannot know. So only a moment that a quorum has confirmed can end it.
func (c *core) nextRestorePoints() (*period, []continuous.RestorePoint) {
	last, p := c.chain.head.Segment.Last, c.times.present()
	marks := c.round.marks[countThrough(c.round.marks, last):]
	if len(marks) > 0 {
		var through proto.Index
		p, through = c.times.periodOf(marks[0].Index)
		marks = marks[:countThrough(marks, through)]
		last = marks[len(marks)-1].Index
	}
	if p.confirmed.Index == last {
		marks = append(slices.Clip(marks), p.confirmed)
	}
	points := make([]continuous.RestorePoint, len(marks))
	for i, m := range marks {
		points[i] = p.wall(m)
	}
	return p, points
}

// nextRun describes the run of the next segment, whose first moment is given. The segment continues the head's run if
// this process wrote the head in the same period and with the same keys, and otherwise begins a run.
//
// The difficulty is Since, after which the run vouches for times. If Since is too early, a restore by time trusts
// entries that were dated long after their commit. If it is too late, each change of writer leaves times that cannot be
// restored. So Since is the earliest known moment that precedes neither the head's last entry nor the period's first
// confirmation, and after which this member still has the time of every entry.
//
// In the examples below, the head's last entry is 100.
func (c *core) nextRun(p *period, first continuous.RestorePoint) *continuous.RunHeader {
	before := c.chain.head.Segment
	run := continuous.RunHeader{First: before.Number + 1, StepMillis: c.headClock.step(p.offset).Milliseconds()}
	if c.chain.period == p && c.hasOwnKeys(c.chain.head) {
		run = *before.Run
	}
	run.ElapsedMillis, run.KeysAfter = c.elapsed().Milliseconds(), c.keysAfter()
	run.FlushMillis = c.cfg.FlushInterval.Milliseconds()
	run.RetentionMillis = c.retentionRecord()
	switch since := p.wall(p.since); {
	case !run.Since.Time.IsZero() || since.Time.IsZero():
		// The run has its Since already, or no quorum has confirmed the period yet, so it vouches for nothing.
	case c.times.marks[0].Index > max(before.Last, since.Index):
		// The chain is shorter than it was. It had reached 150, so this member has dropped the times before that.
		// Entries 101 to 149 now get the time of 150, which is too late.
		run.Since = first
	case since.Index > before.Last || since.Index == before.Last && before.End.Index < before.Last:
		// This member was first confirmed at 120, as after a restart, and may have applied 101 to 120 late. A
		// confirmation at 100 is used too, if the head has no moment for entry 100.
		run.Since = since
	case before.End.Index == before.Last:
		// This member has kept up since 100 or earlier, and goes on at the head's End, converted to its own clock.
		// The conversion is inexact, so the time is kept between the confirmation and the segment's first moment.
		run.Since = before.End
		run.Since.Time = latest(since.Time, before.End.Time.Add(time.Duration(run.StepMillis)*time.Millisecond))
		if run.Since.Time.After(first.Time) {
			run.Since.Time = first.Time
		}
	default:
		// This member has kept up, but the head's End is at 90, so the head has no moment for entry 100.
		run.Since = first
	}
	return &run
}

// firstRun describes the run of a chain's first segment, which ends with a confirmed moment.
func (c *core) firstRun(p *period, end continuous.RestorePoint) *continuous.RunHeader {
	run := &continuous.RunHeader{First: 1, FlushMillis: c.cfg.FlushInterval.Milliseconds(),
		RetentionMillis: c.retentionRecord()}
	if !p.since.Time.IsZero() && p.since.Index <= end.Index {
		run.Since = end
	}
	if c.headClock.chain != "" {
		run.StepMillis = c.headClock.step(p.offset).Milliseconds()
	}
	c.headClock.zero = c.now
	return run
}
