package replay

import (
	"cmp"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// Target selects the restore point to restore. At most one of Time, Revision and Index may be set. The zero Target
// selects the latest restore point.
type Target struct {
	// Time selects the state just before the first entry with a later time.
	Time time.Time
	// Revision selects the last state that has this revision.
	Revision proto.Revision
	// Index selects the state after the raft entry with this index.
	Index proto.Index

	// located is set once Time is known to lie between the restore points low and high. Restore points outside that range
	// are then compared with the target by index, because their times may come from another clock.
	located   bool
	low, high continuous.RestorePoint
}

// Latest reports whether t selects the latest restore point, which means that none of its fields is set.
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

// compare returns a negative number if the target is before m, a positive number if it is after m, and otherwise 0. The
// latest target is after every restore point.
func (t Target) compare(m continuous.RestorePoint) int {
	switch {
	case t.Latest():
		return 1
	case t.Revision != 0:
		return cmp.Compare(t.Revision, m.Revision)
	case t.Index != 0:
		return cmp.Compare(t.Index, m.Index)
	}
	// Compare in milliseconds, which is the precision with which times are shown to the user.
	byTime := t.Time.Truncate(time.Millisecond).Compare(m.Time.Truncate(time.Millisecond))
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

// between returns a copy of t whose time is located between the restore points low and high.
func (t Target) between(low, high continuous.RestorePoint) Target {
	t.located, t.low, t.high = true, low, high
	return t
}
