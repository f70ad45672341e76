package continuous

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"troupe/proto"
)

const (
	// futureTolerance is how far a backup may be ahead of its reader's clock.
	futureTolerance = time.Minute
	// rareGapMin is the shortest gap between runs whose size is unlikely to match a jump by chance.
	rareGapMin = 10 * time.Minute

	unknownSide = "the clock jumps by %v after %v, and it is unknown which side is right"
)

// Chronology is the runs of one history that have times, oldest first, and which of them can be trusted.
//
// Each run is dated by its writer's wall clock. If that clock was wrong, a restore by time would silently return
// another moment. A reader has no true clock to compare with, but raft indexes give the true order. So it looks for
// contradictions: time runs backwards from one run to the next, a writer has measured a step, or the last run ends in
// the reader's future.
//
// One contradiction does not say which side is wrong, so it puts all runs in doubt. The exception is a clock that went
// wrong and was corrected: exactly one other jump undoes the first, and the runs between the two jumps last at most
// half of the history. Then only those runs are doubted, provided that the others agree among themselves.
//
// For example, run A is dated 08:00 to 12:00, B 11:00 to 11:10, and C 12:10 to 15:00. Time jumps back an hour after A,
// and ahead an hour after B, so only B is doubted. Without C, both A and B would be.
type Chronology []TimedRun

// TimedRun is a run in a Chronology.
type TimedRun struct {
	Run
	Chain *Chain
	// Doubt says why its times cannot be trusted, or is empty.
	Doubt string
}

// jump is the time from the end of one run to the beginning of the next, or a step that was measured there.
type jump struct {
	size time.Duration
	// impossible says that no downtime explains it.
	impossible bool
}

// NewChronology judges the runs of chains that hold one history. ReadRuns must have been called for each.
func NewChronology(chains []*Chain, now time.Time) Chronology {
	var t Chronology
	for _, c := range chains {
		var step time.Duration
		for _, r := range c.Runs {
			step += r.Step
			if r.From != (RestorePoint{}) {
				r.Step, step = step, 0
				t = append(t, TimedRun{Run: r, Chain: c})
			}
		}
	}
	slices.SortStableFunc(t, func(a, b TimedRun) int { return cmp.Compare(a.From.Index, b.From.Index) })
	jumps := t.jumps(now)
	for i, j := range jumps {
		if !j.impossible {
			continue
		}
		from, to, why := 0, len(t), unknownSide
		if other, found := undoing(jumps, i); found && 2*t[min(i, other)+1:max(i, other)+1].duration() <= t.duration() {
			from, to, why = min(i, other)+1, max(i, other)+1, "the clock jumps by %v after %v, and another jump undoes that"
		} else if i == len(t)-1 {
			why = "by this machine's clock, the time jumps by %v after the backup's end, %v"
		}
		t[from:to].doubt(fmt.Sprintf(why, j.size.Round(time.Second), t[i].To))
	}
	// A jump is undone only roughly, and what is left of it may be another wrong clock.
	trusted := slices.DeleteFunc(slices.Clone(t), func(r TimedRun) bool { return r.Doubt != "" })
	for i := range trusted {
		trusted[i].Step = 0 // it may be measured against a doubted run
	}
	for i, j := range trusted.jumps(now) {
		if j.impossible {
			t.doubt(fmt.Sprintf(unknownSide, j.size.Round(time.Second), trusted[i].To))
		}
	}
	return t
}

func (t Chronology) doubt(why string) {
	for i := range t {
		t[i].Doubt = cmp.Or(t[i].Doubt, why)
	}
}

func (t Chronology) duration() (d time.Duration) {
	for _, r := range t {
		d += r.To.Time.Sub(r.From.Time)
	}
	return d
}

// jumps returns the jump after each run.
func (t Chronology) jumps(now time.Time) []jump {
	jumps := make([]jump, len(t))
	for i, r := range t {
		if i == len(t)-1 {
			size := now.Sub(r.To.Time)
			jumps[i] = jump{size, size < -futureTolerance}
			continue
		}
		switch next := t[i+1]; {
		case next.From.Index < r.To.Index: // two chains overlap
			jumps[i] = overlapJump(r.Run, next.Run)
		case next.Step.Abs() > ClockTolerance:
			jumps[i] = jump{next.Step, true}
		default:
			size := next.From.Time.Sub(r.To.Time)
			jumps[i] = jump{size, size < -ClockTolerance}
		}
	}
	return jumps
}

// overlapJump compares two runs that share entries. Their clocks contradict each other if one run is over well before
// the other begins.
func overlapJump(r, next Run) jump {
	if late := next.From.Time.Sub(r.To.Time); late > ClockTolerance {
		return jump{late, true}
	}
	if next.To.Index > r.From.Index && r.From.Time.Sub(next.To.Time) > ClockTolerance {
		return jump{next.From.Time.Sub(r.From.Time), true}
	}
	return jump{}
}

// undoing finds the only jump that cancels jump i to within a tenth of its size.
//
// Downtime also looks like a jump ahead, and a chance match would make a wrong clock trusted: a restart of 30 s must
// not explain a jump of -30 s. So a jump counts only if it is a contradiction itself or lasts rareGapMin, and two
// matches count as none. The time that has passed since the backup's end is no match either, because it keeps growing,
// and would cancel every jump back at some point.
func undoing(jumps []jump, i int) (other int, found bool) {
	count := 0
	for k, j := range jumps {
		telling := j.impossible || j.size >= rareGapMin && k < len(jumps)-1
		if k != i && telling && (j.size+jumps[i].size).Abs() <= jumps[i].size.Abs()/10 {
			other, count = k, count+1
		}
	}
	return other, count == 1
}

// Doubts reports whether the time of an entry in a chain is known to be unreliable.
func (t Chronology) Doubts(c *Chain, index proto.Index) bool {
	if c.RunsIncomplete && (len(c.Runs) == 0 || index <= c.Runs[0].From.Index) {
		return false // nothing is known
	}
	return !slices.ContainsFunc(t, func(r TimedRun) bool {
		return r.Chain == c && r.Doubt == "" && r.From.Index < index && (index <= r.To.Index || r.Unended())
	})
}

// Unended reports whether the run has its chain's last segment, so that its writer may have timed later entries too.
func (r TimedRun) Unended() bool { return r.Chain.Head != nil && r.Last == r.Chain.Head.Segment.Number }

// Covers reports whether a time lies in the run, by the run's own clock.
func (r Run) Covers(at time.Time) bool { return !at.Before(r.From.Time) && !at.After(r.To.Time) }

// Around returns the moments of a run's headers that are nearest to a time which it covers: the last that is not
// later, and the first that is. They are the same at the run's end.
func (a Backup) Around(ctx context.Context, r TimedRun, at time.Time) (before, after RestorePoint, err error) {
	before, after = r.From, r.To
	if !after.Time.After(at) {
		return after, after, nil
	}
	sort.Search(int(r.Last-r.First), func(i int) bool {
		h, failure := a.SegmentHeader(ctx, r.Chain.Name, r.First+uint64(i))
		switch {
		case failure != nil: // a replay reports a damaged segment, if it needs that
			if !Unusable(failure) {
				err = failure
			}
			return true
		case h.Segment.End.Index < r.From.Index || h.Segment.End.Time.Before(r.From.Time):
			return false
		case h.Segment.End.Time.After(at):
			after = h.Segment.End
			return true
		}
		before = h.Segment.End
		return false
	})
	return before, after, err
}

// WithoutNested leaves out each trusted run that lies, by index and by time, within an earlier trusted one.
//
// Chains overlap where two members wrote at once. If m1's run lasts from 10:00 to 12:00 and m2's from 10:30 to 11:00,
// m2's sorts last, and the known times would seem to end at 11:00.
//
// The outer run's writer may have lagged, so the inner run may begin up to ClockTolerance earlier. The inner run stays
// if it covers the time at, and the outer run does not.
func (t Chronology) WithoutNested(at time.Time) (outer Chronology) {
	var widest TimedRun
	for _, r := range t {
		nested := r.To.Index <= widest.To.Index && !r.To.Time.After(widest.To.Time) &&
			!r.From.Time.Before(widest.From.Time.Add(-ClockTolerance))
		if r.Doubt == "" && nested && (widest.Covers(at) || !r.Covers(at)) {
			continue
		}
		outer = append(outer, r)
		if r.Doubt == "" && r.To.Index >= widest.To.Index {
			widest = r
		}
	}
	return outer
}
