package backupactor

import (
	"slices"
	"sort"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// applyTimes has the moments that the member has been in and the archive lacks, by index, with monotonic times. Raft
// entries carry no time, so an entry gets that of the first moment that includes it.
type applyTimes struct {
	marks []continuous.RestorePoint
	// coarseness is the binary logarithm of the resolution in milliseconds.
	coarseness int
	// periods divide the marks, oldest first. The last is the present one.
	periods []*period
	// stepped is when the wall clock was last seen to step.
	stepped time.Time
}

// period is a time in which the wall clock did not step and the member kept up with the cluster. What the member
// archives of it without a change of writer is a run.
//
// It ends when the wall clock steps by stepMin, or when the member notes a moment more than continuous.ClockTolerance
// after it asked for its last confirmation. If m1 was confirmed at 12:00:00, is cut off, and applies entry 8 at
// 12:00:30, that entry may have been committed 30 s earlier. So it belongs to a new period.
type period struct {
	// after is the last entry of the period before.
	after proto.Index
	// offset is how far the wall clock is ahead of the monotonic one.
	offset time.Duration
	// since and confirmed are the first and the last moment that a quorum has confirmed, or zero.
	since, confirmed continuous.RestorePoint
	// asked is when the member asked for the last of them. Later entries were committed after that.
	asked time.Time
}

// wall returns a moment of the period as a header holds it.
func (p *period) wall(m continuous.RestorePoint) continuous.RestorePoint {
	if !m.Time.IsZero() {
		m.Time = m.Time.Add(p.offset).Truncate(time.Millisecond).UTC()
	}
	return m
}

// vouches reports whether an entry of the period was applied within continuous.ClockTolerance of its commit.
func (p *period) vouches(index proto.Index) bool {
	return !p.since.Time.IsZero() && index > p.since.Index
}

func (t *applyTimes) present() *period { return t.periods[len(t.periods)-1] }

func (t *applyTimes) last() continuous.RestorePoint {
	if len(t.marks) == 0 {
		return continuous.RestorePoint{}
	}
	return t.marks[len(t.marks)-1]
}

// setClock begins the first period, and another when the wall clock has stepped.
func (t *applyTimes) setClock(now time.Time, offset time.Duration) {
	if len(t.periods) == 0 || (offset-t.present().offset).Abs() >= stepMin {
		t.stepped = now
		t.beginPeriod(offset)
	}
}

// beginPeriod takes over the entries of the present period if that has none, or if there are too many periods. They
// precede its first confirmed moment, so it does not vouch for them.
func (t *applyTimes) beginPeriod(offset time.Duration) {
	p := &period{after: t.last().Index, offset: offset}
	if n := len(t.periods); n == periodsMax || n > 0 && t.present().after == p.after {
		p.after, t.periods = t.present().after, t.periods[:n-1]
	}
	t.periods = append(t.periods, p)
}

// add notes a moment, which begins a period if no quorum has confirmed the member for too long.
func (t *applyTimes) add(m continuous.RestorePoint) {
	p := t.present()
	if !p.since.Time.IsZero() && m.Time.Sub(p.asked) > continuous.ClockTolerance {
		t.beginPeriod(p.offset)
	}
	if m.Index > t.last().Index {
		m.Time = latest(m.Time, t.last().Time, p.confirmed.Time) // jobs and the store read the clock side by side
		t.addMark(m)
	}
}

// confirm notes that the member had, at a moment, all that a quorum had committed when it asked. A step of the wall
// clock meanwhile may have been a suspension, which the monotonic clock does not count.
func (t *applyTimes) confirm(asked time.Time, at continuous.RestorePoint) {
	t.add(at)
	if at.Time.Sub(asked) > continuous.ClockTolerance || asked.Before(t.stepped) {
		return
	}
	p := t.present()
	if at.Index < p.confirmed.Index {
		return
	}
	if at.Index == t.last().Index {
		at.Time = latest(at.Time, t.last().Time, p.confirmed.Time)
	}
	p.confirmed, p.asked = at, latest(asked, p.asked)
	if p.since.Time.IsZero() {
		p.since = at
	}
}

// addMark replaces the last mark if both are in the same step of the resolution.
func (t *applyTimes) addMark(m continuous.RestorePoint) {
	if n := len(t.marks); n > 1 && t.last().Time.UnixMilli()>>t.coarseness == m.Time.UnixMilli()>>t.coarseness {
		t.marks[n-1] = m
		return
	}
	t.marks = append(t.marks, m)
	if len(t.marks) < marksMax {
		return
	}
	all := t.marks
	t.marks, t.coarseness = all[:0], t.coarseness+1
	for _, m := range all {
		t.addMark(m)
	}
}

// trim forgets the moments before the last one that is at or before an index.
func (t *applyTimes) trim(through proto.Index) {
	t.marks = slices.Delete(t.marks, 0, max(0, countThrough(t.marks, through)-1))
	if len(t.marks) < marksMax/4 {
		t.coarseness = 0
	}
	for len(t.periods) > 1 && len(t.marks) > 0 && t.periods[1].after < t.marks[0].Index {
		t.periods = t.periods[1:]
	}
}

// periodOf returns the period of a mark, and its last entry.
func (t *applyTimes) periodOf(index proto.Index) (p *period, through proto.Index) {
	for i, next := range t.periods[1:] {
		if index <= next.after {
			return t.periods[i], next.after
		}
	}
	return t.present(), t.last().Index
}

// appliedAt returns when the member applied an entry, if that was soon after its commit.
func (t *applyTimes) appliedAt(index proto.Index) (at time.Time, known bool) {
	i := countThrough(t.marks, index-1)
	if index == 0 || i == len(t.marks) || i == 0 && t.marks[0].Index != index {
		return at, false
	}
	p, _ := t.periodOf(t.marks[i].Index)
	return t.marks[i].Time, p.vouches(index)
}

// countThrough returns how many of the moments are at or before an index.
func countThrough(marks []continuous.RestorePoint, index proto.Index) int {
	return sort.Search(len(marks), func(i int) bool { return marks[i].Index > index })
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
