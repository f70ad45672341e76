package replay

import (
	"cmp"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// Target names a moment by at most one of its fields. The zero value is the latest moment.
type Target struct {
	// Time is the moment before the first entry with a later time.
	Time time.Time
	// Revision is the last moment with this revision.
	Revision proto.Revision
	// Index is the moment after this entry.
	Index proto.Index

	// located says that Time lies between the moments low and high. Other moments are then compared by their index,
	// because their times may be from another clock.
	located   bool
	low, high continuous.RestorePoint
}

// Latest reports whether no moment is named.
func (t Target) Latest() bool { return t.Time.IsZero() && t.Revision == 0 && t.Index == 0 }

func (t Target) String() string {
	switch {
	case t.Latest():
		return "the latest moment"
	case t.Revision != 0:
		return fmt.Sprint("revision ", t.Revision)
	case t.Index != 0:
		return fmt.Sprint("raft index ", t.Index)
	}
	return t.Time.UTC().Format(continuous.TimeLayout)
}

// compare is negative if the target is before m, and positive if it is after m. The latest is after every moment.
func (t Target) compare(m continuous.RestorePoint) int {
	switch {
	case t.Latest():
		return 1
	case t.Revision != 0:
		return cmp.Compare(t.Revision, m.Revision)
	case t.Index != 0:
		return cmp.Compare(t.Index, m.Index)
	}
	byTime := t.Time.Truncate(time.Millisecond).Compare(m.Time.Truncate(time.Millisecond)) // as times are shown
	switch {
	case !t.located:
		return byTime
	case m.Index < t.low.Index:
		return 1
	case m.Index == t.low.Index && t.low.Index == t.high.Index:
		return 0
	case m.Index == t.low.Index:
		return max(byTime, 0)
	case m.Index > t.high.Index || m.Time.Before(t.low.Time.Add(-continuous.ClockTolerance)):
		return -1
	}
	return byTime
}

// between locates the target's time.
func (t Target) between(low, high continuous.RestorePoint) Target {
	t.located, t.low, t.high = true, low, high
	return t
}
