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

// QuickScanMax is how many headers of segments that name no run are read where no result depends on them.
const QuickScanMax = 2000

// UnsureError says that a backup cannot vouch for the state at a time.
type UnsureError struct {
	Time time.Time
	// Low and High are the first and the last moment that the time could mean.
	Low, High continuous.RestorePoint
	// OrEarlier and OrLater say that no trusted clock bounds the time on that side. It may then lie beyond the backup.
	OrEarlier, OrLater bool
	// Why is the reason, and Readings say what each doubtful clock makes of the time.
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

// location is where a target lies in one history.
type location struct {
	target Target
	doubt  *UnsureError
	// inGap says that the doubt is about entries that no chain has.
	inGap bool
	// runs is the timeline's chronology, if a run covers the time.
	runs continuous.Chronology
}

// untimedIn reports whether a replay from that start would place the time by entries that its chain has not timed.
//
// Say that m1's chain puts the time between revisions 80 and 83, but has lost the base before them. m2's chain has
// one, but m2 wrote those entries after a restart, and dated them then. Its replay would stop at 80, whatever the time.
// So the time must lie in a run of m2's own chain, or else the runs around it must leave only one revision.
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

// Chronology reads and judges the runs of a history. scanMax is as in continuous.ReadRuns.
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

// locate bounds a target's time by two moments. Other targets need no clock.
//
// Only a trusted run can date a moment. If one run ends at 10:00 with revision 50 and the next begins at 10:30 with
// revision 80, 10:15 could mean any revision between them, and the location carries that doubt. If both have revision
// 50, no key has changed, and 10:15 means the end of the first run.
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
		e.Low = spans[0].From // the history may begin or end with entries that no member was timing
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

// reaches reports whether one span has both moments.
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
