package backupactor

import (
	"slices"
	"sort"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// applyTimes records when the member applied the entries that the backup does not contain yet. Raft entries have no
// timestamp, but a restore by time needs one. So the member keeps marks, which are restore points with an applied index
// and a monotonic time, sorted by index. An entry gets the time of the first mark whose index is at least the entry's.
type applyTimes struct {
	marks []continuous.RestorePoint
	// coarseness sets the time resolution of the marks to 2^coarseness milliseconds. It grows when marksMax is reached.
	coarseness int
	// periods divides the marks into consecutive ranges, oldest first. The last element is the current period.
	periods []*period
	// stepped is when the wall clock was last seen to step.
	stepped time.Time
}

// period is a stretch of time in which the wall clock did not step and the member kept up with the cluster, so that the
// times of its entries are consistent. The consecutive segments that the member writes for one period form a run (see
// continuous.RunHeader).
//
// A period ends in two cases:
//
//   - The wall clock steps by stepMin or more.
//   - The member applies an entry, or completes a quorum check (a linearizable read), more than
//     continuous.ClockTolerance after it began the period's last successful quorum check. For example, m1 is confirmed
//     to be up to date at 12:00:00, is then cut off, and applies entry 8 at 12:00:30. That entry may have been
//     committed 30 s earlier, so it belongs to a new period.
type period struct {
	// after is the index of the previous period's last entry.
	after proto.Index
	// offset is how far the wall clock is ahead of the monotonic one.
	offset time.Duration
	// since and confirmed are this period's first and last restore points (applied index, revision and time) at which a
	// quorum check, which is a linearizable read, showed that the member was up to date. Both are zero before the first
	// such check.
	since, confirmed continuous.RestorePoint
	// asked is when the quorum check for confirmed began. All entries after confirmed were committed after this time.
	asked time.Time
}

// wall converts a restore point of this period from monotonic time to the form in an object's header: wall time in UTC,
// truncated to milliseconds.
func (p *period) wall(m continuous.RestorePoint) continuous.RestorePoint {
	if !m.Time.IsZero() {
		m.Time = m.Time.Add(p.offset).Truncate(time.Millisecond).UTC()
	}
	return m
}

// vouches reports whether the period's entry at index is known to have been applied within continuous.ClockTolerance of
// its commit. That holds for the entries after the period's first successful quorum check, a linearizable read that
// shows the member to be up to date.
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

// setClock takes the current clock readings. It begins a period on the first call, and whenever the wall clock has
// stepped by stepMin or more.
func (t *applyTimes) setClock(now time.Time, offset time.Duration) {
	if len(t.periods) == 0 || (offset-t.present().offset).Abs() >= stepMin {
		t.stepped = now
		t.beginPeriod(offset)
	}
}

// beginPeriod begins a new period, which is a stretch of time whose entries have consistent apply times. The new period
// replaces the current one if that has no entries, or if periodsMax is reached. In the second case it inherits the
// replaced period's entries. Those entries precede the first check with a quorum that the member is up to date in the
// new period, so their times are not trusted (see vouches).
func (t *applyTimes) beginPeriod(offset time.Duration) {
	p := &period{after: t.last().Index, offset: offset}
	if n := len(t.periods); n == periodsMax || n > 0 && t.present().after == p.after {
		p.after, t.periods = t.present().after, t.periods[:n-1]
	}
	t.periods = append(t.periods, p)
}

// add records a restore point that the member has just reached. It first begins a new period if the period's last
// successful quorum check began more than continuous.ClockTolerance earlier.
func (t *applyTimes) add(m continuous.RestorePoint) {
	p := t.present()
	if !p.since.Time.IsZero() && m.Time.Sub(p.asked) > continuous.ClockTolerance {
		t.beginPeriod(p.offset)
	}
	if m.Index > t.last().Index {
		// Jobs and the MVCC store read the clock concurrently, so their times can arrive out of order.
		m.Time = latest(m.Time, t.last().Time, p.confirmed.Time)
		t.addMark(m)
	}
}

// confirm records a successful quorum check: at the restore point at, the member had applied all entries that were
// committed before the time asked.
//
// The check does not count if it took longer than continuous.ClockTolerance. Nor does it count if the wall clock
// stepped during the check. Such a step may mean that the machine was suspended, and the monotonic clock does not count
// that time. A result with a lower index than the last recorded one is ignored too.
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

// addMark appends m to the marks, each of which records when the member had applied a raft index. If m and the last
// mark fall into the same interval of 2^coarseness milliseconds, m replaces that mark instead, unless it is the only
// one. When marksMax is reached, addMark doubles the interval and thins out all marks.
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

// trim drops the marks (recorded apply times) and the periods (ranges of marks) that are not needed once the backup
// contains the entries up to index through. It keeps the last mark at or before that index, and all later marks.
func (t *applyTimes) trim(through proto.Index) {
	t.marks = slices.Delete(t.marks, 0, max(0, countThrough(t.marks, through)-1))
	if len(t.marks) < marksMax/4 {
		t.coarseness = 0
	}
	for len(t.periods) > 1 && len(t.marks) > 0 && t.periods[1].after < t.marks[0].Index {
		t.periods = t.periods[1:]
	}
}

// periodOf returns the period that contains the mark at index, and the index of that period's last entry.
func (t *applyTimes) periodOf(index proto.Index) (p *period, through proto.Index) {
	for i, next := range t.periods[1:] {
		if index <= next.after {
			return t.periods[i], next.after
		}
	}
	return t.present(), t.last().Index
}

// appliedAt returns when the member applied the entry at index. known is false if the recorded apply times (t.marks) do
// not cover the entry, or if the member may have applied it long after its commit.
func (t *applyTimes) appliedAt(index proto.Index) (at time.Time, known bool) {
	i := countThrough(t.marks, index-1)
	if index == 0 || i == len(t.marks) || i == 0 && t.marks[0].Index != index {
		return at, false
	}
	p, _ := t.periodOf(t.marks[i].Index)
	return t.marks[i].Time, p.vouches(index)
}

// countThrough returns how many of the marks have an index of at most index.
func countThrough(marks []continuous.RestorePoint, index proto.Index) int {
	return sort.Search(len(marks), func(i int) bool { return marks[i].Index > index })
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
