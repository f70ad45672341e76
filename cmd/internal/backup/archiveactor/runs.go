package archiveactor

import (
	"math"
	"slices"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
)

const unbounded = time.Duration(math.MaxInt64 / 4)

// headClock relates the clocks of the head's writer to this member's monotonic clock.
type headClock struct {
	// chain and first name the head's run.
	chain string
	first uint64
	// The monotonic clock is ahead of the run's wall clock by at least low and at most high.
	low, high time.Duration
	// zero is when the chain's elapsed time was 0. It is never too early, so no age is too high.
	zero time.Time
}

// step returns by how much a wall clock with this offset is known to be ahead of the run's.
func (h headClock) step(offset time.Duration) time.Duration {
	return max(h.low+offset, min(0, h.high+offset))
}

// confirmQuorum asks a quorum whether the member keeps up. It does so beside the rounds, because a store that hangs
// must not put any time in doubt.
func (c *core) confirmQuorum() {
	if c.confirming || c.stop != notStopping {
		return
	}
	if c.confirming = c.ready; c.confirming {
		c.emit(run{confirm{}})
	} else {
		c.emit(arm{confirmTimer, c.cfg.confirmInterval()})
	}
}

func (c *core) onConfirmed(m confirmed) {
	if c.confirming = false; m.err == nil {
		c.times.confirm(m.asked, m.at)
	}
	if c.stop == notStopping {
		c.emit(arm{confirmTimer, c.cfg.confirmInterval()})
	}
}

// advance makes a segment the head.
func (c *core) advance(h *archive.Header) {
	c.chain = position{head: h, moved: c.now, checked: c.now}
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

// compareClocks learns from another process's segment. Its End lies after this member applied that entry, and before it
// applied the next and read the header.
func (c *core) compareClocks(h *archive.Header) {
	k, end, run := &c.headClock, h.Segment.End, h.Segment.Run
	if run == nil {
		run = &archive.RunHeader{First: h.Segment.Number}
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

// nextMoments returns the period of the next segment, and the moments that date it, by the wall clock. A backlog is cut
// where a period ends. Without new entries only a confirmed moment can end a segment.
func (c *core) nextMoments() (*period, []archive.Moment) {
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
	moments := make([]archive.Moment, len(marks))
	for i, m := range marks {
		moments[i] = p.wall(m)
	}
	return p, moments
}

// nextRun describes the run of the next segment, whose first moment is given.
func (c *core) nextRun(p *period, first archive.Moment) *archive.RunHeader {
	before := c.chain.head.Segment
	run := archive.RunHeader{First: before.Number + 1, StepMillis: c.headClock.step(p.offset).Milliseconds()}
	if c.chain.period == p {
		run = *before.Run
	}
	run.ElapsedMillis, run.KeysAfter = c.elapsed().Milliseconds(), c.keysAfter()
	switch since := p.wall(p.since); {
	case !run.Since.Time.IsZero() || since.Time.IsZero():
	case c.times.marks[0].Index > max(before.Last, since.Index): // the chain is shorter than it was
		run.Since = first
	case since.Index > before.Last || since.Index == before.Last && before.End.Index < before.Last:
		run.Since = since
	case before.End.Index == before.Last: // a standby has kept up, and goes on where the writer has stopped
		run.Since = before.End
		run.Since.Time = latest(since.Time, before.End.Time.Add(time.Duration(run.StepMillis)*time.Millisecond))
		if run.Since.Time.After(first.Time) {
			run.Since.Time = first.Time
		}
	default:
		run.Since = first
	}
	return &run
}

// firstRun describes the run of a chain's first segment, which ends with a confirmed moment.
func (c *core) firstRun(p *period, end archive.Moment) *archive.RunHeader {
	run := &archive.RunHeader{First: 1}
	if !p.since.Time.IsZero() && p.since.Index <= end.Index {
		run.Since = end
	}
	if c.headClock.chain != "" {
		run.StepMillis = c.headClock.step(p.offset).Milliseconds()
	}
	c.headClock.zero = c.now
	return run
}
