package backupactor

import (
	"math"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

const unbounded = time.Duration(math.MaxInt64 / 4)

// headClock relates this member's monotonic clock to the wall clock of the process that wrote the head, which is the
// chain's last segment.
//
// When another member takes over a chain, the timestamps in the chain jump by the difference between the two members'
// wall clocks. A restore by time could not tell a forward jump from downtime, and would pick the wrong restore point.
// So a standby measures the difference while it follows the chain, and records it in its segments when it takes over.
// The measurement yields only a lower and an upper bound; see compareClocks.
type headClock struct {
	// chain and first identify the run that the head belongs to, by the chain's name and the number of the run's first
	// segment.
	chain string
	first uint64
	// This member's monotonic clock is ahead of the wall clock of the head's writer by at least low and at most high.
	low, high time.Duration
	// zero is the monotonic time at which the chain's elapsed time was 0. The estimate is never too early, so that
	// pruning never overestimates an age.
	zero time.Time
}

// step returns how far this member's wall clock is known to be ahead of the wall clock of the process that wrote the
// chain's last segment. offset is how far this member's wall clock is ahead of its monotonic clock.
//
// Only bounds for the difference are known. step returns the value between them that is nearest to zero, so that
// uncertainty never looks like a wrong clock. For example, bounds of 58 s and 61 s give 58 s, and bounds of -1 s and
// 2 s give 0.
func (h headClock) step(offset time.Duration) time.Duration {
	return max(h.low+offset, min(0, h.high+offset))
}

// confirmQuorum starts a quorum check, which waits like a linearizable read until this member has applied all committed
// entries. An entry's timestamp in the backup is the time at which it was applied. Only regular quorum checks show that
// this time is close to the time of the commit.
//
// The check has its own timer, and is not part of a round, the sequence of jobs that uploads a segment. In a round, a
// hanging object store would delay the check, and correct timestamps would then count as untrusted.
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

// advance makes segment h the head, which is the last known segment of the member's chain.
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

// compareClocks narrows the bounds in c.headClock, using a segment h that another process has written.
//
// h.Segment.End records that entry N was the latest entry at time T, by the writer's clock. Members that keep up with
// the cluster apply an entry at about the same time. So by this member's clock:
//
//   - T is after this member applied entry N.
//   - T is before this member read the header.
//   - T is before this member applied entry N+1. This bound is used only if N is at or after the segment's Run.Since,
//     the point from which the writer was up to date. A writer that lagged may not have had N+1 yet although it was
//     committed.
//
// For example, m1 records that entry 7 was the latest at 12:00:00. By its own clock, m2 applied entry 7 at 12:00:58 and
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

// headTime returns the time of the head's last restore point, Segment.End, converted to this member's monotonic clock.
func (c *core) headTime() time.Time {
	offset := c.times.present().offset
	return c.chain.head.Segment.End.Time.Add(c.headClock.step(offset) - offset)
}

// elapsed returns the chain's elapsed time, which is a lower bound for how long members have been writing the chain.
func (c *core) elapsed() time.Duration { return c.now.Sub(c.headClock.zero) }

// nextRestorePoints returns the next segment's period, which is a stretch of time with consistent apply times (see
// applyTimes), and the restore points from which the segment's entries get their timestamps. The restore points have
// wall times.
//
// A segment's timestamps must be consistent, so it must not span two periods. For example, if entries 11 to 30 are
// waiting and the wall clock stepped after entry 20, the segment ends with entry 20.
//
// A segment without entries records that nothing has changed up to a certain time. A member that is cut off from the
// cluster cannot know that. So such a segment ends only at a restore point that a quorum check has confirmed.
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

// nextRun returns the RunHeader for the next segment. A run is a range of segments with consistent timestamps. p is the
// segment's period, a stretch of time without a clock step or a lag, and first is its first restore point. The segment
// continues the run of the head, the chain's last segment, if this process wrote the head in the same period and with
// the same encryption keys. Otherwise the segment begins a new run.
//
// The hard part is RunHeader.Since, the restore point after which a restore by time trusts the run's timestamps. If
// Since is too early, a restore trusts entries that got their timestamp long after their commit. If Since is too late,
// each change of writer leaves an interval that cannot be restored by time. So Since is the earliest known restore
// point that meets three conditions:
//
//   - It is not before the head's last entry.
//   - It is not before the period's first successful quorum check.
//   - This member still has the apply time of every later entry.
//
// In the examples inside the function, the head's last entry is 100.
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
		// Since, the restore point after which the run's timestamps are trusted, needs no change. Either the run already has
		// one, or no quorum has confirmed in this period that the member is up to date, so that none of the run's timestamps
		// can be trusted.
	case c.times.marks[0].Index > max(before.Last, since.Index):
		// The chain has become shorter. For example, it ends with entry 100 but had reached entry 150, so this member dropped
		// the apply times of the entries before 150. Entries 101 to 149 get the time of entry 150, which is too late to be
		// trusted.
		run.Since = first
	case since.Index > before.Last || since.Index == before.Last && before.End.Index < before.Last:
		// A quorum first confirmed that this member is up to date after the chain's last entry. For example, the chain ends
		// with entry 100, and the check succeeded at entry 120 after a restart. The member may have applied entries 101 to
		// 120 long after their commit. This case also covers a first check at exactly entry 100, if the chain's last segment
		// records no revision and time (End) for entry 100.
		run.Since = since
	case before.End.Index == before.Last:
		// This member has kept up with the cluster since the chain's last entry or earlier. So timestamps are trusted from
		// the restore point at which the chain's last segment ends (its End), converted to this member's clock. The
		// conversion is inexact, so the time is clamped between the first quorum check and the segment's first restore point.
		run.Since = before.End
		run.Since.Time = latest(since.Time, before.End.Time.Add(time.Duration(run.StepMillis)*time.Millisecond))
		if run.Since.Time.After(first.Time) {
			run.Since.Time = first.Time
		}
	default:
		// This member has kept up with the cluster, but the chain's last segment records no revision and time for its last
		// entry: for example, the segment's End is at entry 90, and its last entry is 100. So timestamps are trusted only
		// from the new segment's first restore point.
		run.Since = first
	}
	return &run
}

// firstRun returns the RunHeader for a chain's first segment, and starts the count of how long members have been
// writing the chain at 0. end is the restore point at which the segment ends, just after the member has committed a
// request through a quorum.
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
