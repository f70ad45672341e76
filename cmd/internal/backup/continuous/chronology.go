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
	// futureTolerance is how far the last time in a backup may be ahead of the reader's clock without being doubted.
	futureTolerance = time.Minute
	// rareGapMin is the shortest time between two runs (ranges of segments that one process has timed without a break)
	// that may count as the correction of a clock jump. A shorter gap, such as a restart, could match the size of a jump
	// by chance.
	rareGapMin = 10 * time.Minute

	unknownSide = "the clock jumps by %v after %v, and it is unknown which side is right"
)

// Chronology lists the runs of one timeline (one cluster's backup) that have times, oldest first, and marks the runs
// whose times cannot be trusted. A run is a range of segments that one process has timed without a break.
//
// The times in a run come from its writer's wall clock. If that clock was wrong, a restore by time would silently
// return the wrong restore point. A reader has no true clock to compare with, but raft indexes give the true order. So
// the reader looks for three kinds of contradiction:
//
//   - Time goes backwards by more than ClockTolerance from one run to the next.
//   - A writer has measured that its clock differs from the previous run's clock by more than ClockTolerance.
//   - The last run ends more than futureTolerance in the reader's future.
//
// A single contradiction does not show which side of it is wrong, so all runs are doubted. The exception is a clock
// that went wrong and was then corrected. It is recognized if exactly one other jump cancels the first, and the runs
// between the two jumps last at most half of the timeline. Only those runs are then doubted, provided that the other
// runs agree with each other.
//
// For example, run A is dated 08:00 to 12:00, B 11:00 to 11:10, and C 12:10 to 15:00. Time jumps back an hour after A,
// and ahead an hour after B, so only B is doubted. Without C, both A and B would be doubted.
type Chronology []TimedRun

// TimedRun is a run in a Chronology.
type TimedRun struct {
	Run
	Chain *Chain
	// Doubt is the reason why the run's times cannot be trusted. It is empty for a trusted run.
	Doubt string
}

// jump is the time from the end of one run to the beginning of the next, or to the present after the last run. A run is
// a range of segments that one process has timed without a break. If the next run's writer has measured that the two
// clocks differ by more than ClockTolerance, the jump is that difference. For runs that share entries, see overlapJump.
type jump struct {
	size time.Duration
	// impossible is set if downtime cannot explain the jump, so that a clock must have been wrong.
	impossible bool
}

// NewChronology orders the runs of the chains of one timeline, and decides which runs have trustworthy times. ReadRuns
// must have been called for each chain.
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
	// Check the trusted runs against each other. Two jumps need to cancel only roughly, and the remainder may come from
	// another wrong clock.
	trusted := slices.DeleteFunc(slices.Clone(t), func(r TimedRun) bool { return r.Doubt != "" })
	for i := range trusted {
		trusted[i].Step = 0 // the step may have been measured against a doubted run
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

// overlapJump returns the jump between two runs that share entries. Their clocks contradict each other if one run ends
// more than ClockTolerance before the other begins.
func overlapJump(r, next Run) jump {
	if late := next.From.Time.Sub(r.To.Time); late > ClockTolerance {
		return jump{late, true}
	}
	if next.To.Index > r.From.Index && r.From.Time.Sub(next.To.Time) > ClockTolerance {
		return jump{next.From.Time.Sub(r.From.Time), true}
	}
	return jump{}
}

// undoing looks for the correction of a wrong clock: another jump in the backup's times that cancels jumps[i] to within
// a tenth of its size. found is true if there is exactly one.
//
// Downtime also looks like a jump ahead, and a chance match would make a reader of the backup trust a wrong clock. For
// example, a restart that takes 30 s must not cancel a jump of -30 s. These rules prevent chance matches:
//
//   - A jump counts only if downtime cannot explain it (jump.impossible), as when time goes backwards, or if it goes
//     ahead by at least rareGapMin.
//   - Two matches count as none.
//   - The time that has passed since the end of the backup does not count. It keeps growing, so it would cancel every
//     backward jump at some point.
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

// Doubts reports whether the time that chain c records for the entry at index is known to be unreliable.
func (t Chronology) Doubts(c *Chain, index proto.Index) bool {
	if c.RunsIncomplete && (len(c.Runs) == 0 || index <= c.Runs[0].From.Index) {
		return false // the run of this entry was not read
	}
	return !slices.ContainsFunc(t, func(r TimedRun) bool {
		return r.Chain == c && r.Doubt == "" && r.From.Index < index && (index <= r.To.Index || r.Unended())
	})
}

// Unended reports whether the run includes its chain's last segment. Its writer may then also have recorded reliable
// times for entries after r.To.
func (r TimedRun) Unended() bool { return r.Chain.Head != nil && r.Last == r.Chain.Head.Segment.Number }

// Covers reports whether at lies between the run's first and last time, by the clock of the run's writer.
func (r Run) Covers(at time.Time) bool { return !at.Before(r.From.Time) && !at.After(r.To.Time) }

// Around searches the headers of r, a range of segments with consistent times, for the two restore points nearest to
// the time at, which r must cover. before is the last restore point that is not later than at, and after is the first
// that is later. If at is the end of the run, both are r.To.
func (a Backup) Around(ctx context.Context, r TimedRun, at time.Time) (before, after RestorePoint, err error) {
	before, after = r.From, r.To
	if !after.Time.After(at) {
		return after, after, nil
	}
	sort.Search(int(r.Last-r.First), func(i int) bool {
		h, failure := a.SegmentHeader(ctx, r.Chain.Name, r.First+uint64(i))
		switch {
		case failure != nil: // a replay that needs this segment will report its corruption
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

// WithoutNested returns t without the trusted runs that lie, by index and by time, within an earlier trusted run. A run
// is a range of segments that one process has timed, and is trusted if its clock is not in doubt.
//
// Chains overlap where two members wrote at the same time. Suppose m1's run lasts from 10:00 to 12:00, and m2's run
// from 10:30 to 11:00. m2's run sorts last, so the known times would seem to end at 11:00.
//
// The outer run's writer may have lagged, so a run still counts as nested if it begins up to ClockTolerance before the
// outer run. A nested run is kept if it covers the time at and the outer run does not.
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
