package replay

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// QuickScanMax is the scanMax of continuous.Backup.ReadRuns for callers that use the runs (ranges of segments with
// consistent times) only for display. It limits how many headers are read from old segments that do not record their
// run.
const QuickScanMax = 2000

// UnsureError means that the backup's recorded times are not reliable enough to tell which state the cluster had at
// Time.
type UnsureError struct {
	Time time.Time
	// Low and High are the first and the last restore point that Time could mean.
	Low, High continuous.RestorePoint
	// OrEarlier is set if no trusted run precedes Time, and OrLater if none follows it. Time may then lie before the
	// backup's beginning, or after its end.
	OrEarlier, OrLater bool
	// Why is the reason for the doubt. Readings has one line for each run (range of segments that one process has timed)
	// that covers Time by a clock that may have been wrong. The line names the restore point that Time means if that run's
	// clock was right.
	Why      string
	Readings []string
}

func (e *UnsureError) Error() string {
	lines := append([]string{e.summary()}, e.Readings...)
	return strings.Join(append(lines, fmt.Sprintf("to see the changes, run `troupectl backup log \"\" --from-revision %d "+
		"--to-revision %d`, and then pass --to-revision", e.Low.Revision, e.High.Revision)), "\n  ")
}

func (e *UnsureError) summary() string {
	var beyond string
	switch {
	case e.OrEarlier && e.OrLater:
		beyond = ", or an earlier or later one"
	case e.OrEarlier:
		beyond = ", or an earlier one"
	case e.OrLater:
		beyond = ", or a later one"
	}
	return fmt.Sprintf("%v could mean any revision from %d to %d%s: %s", Target{Time: e.Time}, e.Low.Revision,
		e.High.Revision, beyond, e.Why)
}

// location is the position of a target in one timeline.
type location struct {
	target Target
	doubt  *UnsureError
	// inGap is set if the doubt concerns entries in a gap, which no chain holds.
	inGap bool
	// runs is the timeline's chronology if a trusted run covers the target's time, and otherwise nil.
	runs continuous.Chronology
}

// untimedIn reports whether a replay from s could stop at the wrong entry, because the chain of s has no reliable times
// around the target's time.
//
// Suppose m1's chain places the time between revisions 80 and 83, but has lost the base backup before them. m2's chain
// has such a base backup. But m2 wrote those entries after a restart, so they all have the time of the restart. A
// replay of m2's chain would stop at revision 80, whatever the target's time.
//
// So s is usable only if the time lies in a trusted run (a range of segments with reliable times) of its own chain, or
// if the trusted runs on both sides of the time leave only one possible revision.
func (l location) untimedIn(s start) bool {
	if l.runs == nil {
		return false
	}
	at := l.target.Time.Truncate(time.Millisecond)
	low, high := l.target.low.Revision, l.target.high.Revision
	for _, run := range l.runs {
		switch {
		case run.Chain != s.chain || run.Doubt != "":
		case run.From.Time.After(at):
			high = min(high, run.From.Revision)
		case run.Covers(at) || run.Unended():
			return false
		default:
			low = max(low, run.To.Revision)
		}
	}
	return low < high
}

// Chronology reads the runs of a timeline, and decides which of them have trustworthy times. scanMax is passed to
// continuous.Backup.ReadRuns.
func (r Replayer) Chronology(ctx context.Context, h continuous.Timeline, scanMax int) (continuous.Chronology, error) {
	for _, c := range h {
		if c.Runs == nil || c.RunsIncomplete {
			if err := r.Backup.ReadRuns(ctx, c, scanMax); err != nil {
				return nil, err
			}
		}
	}
	if r.Now == nil {
		return continuous.NewChronology(h, time.Now()), nil
	}
	return continuous.NewChronology(h, r.Now()), nil
}

// locate finds the two restore points between which a target's time lies. It returns a target without a time unchanged.
//
// Only the times of trusted runs are used. A run is a range of segments that one process has timed, and is trusted if
// its clock is not in doubt. Suppose one run ends at 10:00 with revision 50, and the next begins at 10:30 with revision
// 80. Then 10:15 could mean any revision between the two, and the result has doubt set. If both runs have revision 50
// there, no key has changed in between, and 10:15 means the end of the first run.
func (r Replayer) locate(ctx context.Context, h continuous.Timeline, t Target) (location, error) {
	if t.Time.IsZero() {
		return location{target: t}, nil
	}
	all, err := r.Chronology(ctx, h, math.MaxInt)
	if err != nil {
		return location{}, err
	}
	at := t.Time.Truncate(time.Millisecond)
	runs := all.WithoutNested(at)
	before, after := -1, len(runs) // the trusted runs on both sides of the time
	for i, run := range slices.Backward(runs) {
		switch {
		case run.Doubt != "":
			continue
		case run.Covers(at):
			low, high, err := r.Backup.Around(ctx, run, at)
			return location{target: t.between(low, high), runs: all}, err
		case run.From.Time.After(at):
			after = i
			continue
		}
		before = i
		break
	}
	doubtful, spans := runs[before+1:after], byStart(spansOf(h))
	e := &UnsureError{Time: t.Time, High: h.End(), OrEarlier: before < 0, OrLater: after == len(runs)}
	switch end := (continuous.RestorePoint{Index: math.MaxUint64}); {
	case len(doubtful) > 0:
		e.Low = runs[0].From
	case len(spans) > 0 && !at.Before(spans[0].From.Time) && !at.After(e.High.Time) &&
		(after == len(runs) || spans[0].From.Index <= runs[after].From.Index):
		e.Low = spans[0].From // the timeline may begin or end with entries that have no reliable times
	case before < 0:
		return location{target: t.between(continuous.RestorePoint{}, continuous.RestorePoint{})}, nil
	case after == len(runs):
		return location{target: t.between(end, end)}, nil
	}
	if before >= 0 {
		e.Low = runs[before].To
	}
	if after < len(runs) {
		e.High = runs[after].From
	}
	if before >= 0 && after < len(runs) && e.Low.Revision == e.High.Revision {
		return location{target: t.between(e.Low, e.Low)}, nil
	}
	if len(doubtful) == 0 {
		e.Why = fmt.Sprintf("no member was timing the entries between %v and %v", e.Low, e.High)
		return location{target: t, doubt: e, inGap: !reaches(h, e.Low, e.High)}, nil
	}
	e.Why = doubtful[0].Doubt
	e.Readings, err = r.readings(ctx, doubtful, at)
	return location{target: t, doubt: e}, err
}

// reaches reports whether a single span of the timeline covers both restore points.
func reaches(h continuous.Timeline, from, to continuous.RestorePoint) bool {
	return slices.ContainsFunc(spansOf(h), func(s span) bool {
		return s.covers(Target{Index: from.Index}) && s.covers(Target{Index: to.Index})
	})
}

func (r Replayer) readings(ctx context.Context, runs continuous.Chronology, at time.Time,
) (readings []string, err error) {
	for _, run := range runs {
		if !run.Covers(at) || len(readings) == continuous.FaultsShownMax {
			continue
		}
		low, _, err := r.Backup.Around(ctx, run, at)
		if err != nil {
			return nil, err
		}
		readings = append(readings, fmt.Sprintf("if the clock of segments %d to %d was right, the last moment known to be "+
			"before it is %v: %s", run.First, run.Last, low, flagsFor(run.Chain.Name, low.Revision)))
	}
	return readings, nil
}
