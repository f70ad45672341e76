package times

import (
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// Bounds are the lowest and the highest revision that the cluster can have had at a given time.
type Bounds struct {
	// Lowest is 0 if the members' notes do not reach back to the given time.
	Lowest, Highest int64
}

func (b Bounds) String() string {
	if b.Lowest == b.Highest {
		return fmt.Sprint("the cluster had revision ", b.Lowest, " at that time")
	}
	return fmt.Sprintf("the cluster had a revision from %d to %d at that time", b.Lowest, b.Highest)
}

// At returns the bounds on the cluster's revision at the time at. present must be a revision that was read after that
// time. It serves as the upper bound if the members' recorded times give none. The result is zero if those times do not
// reach back to at.
func (t Table) At(at time.Time, present int64) Bounds {
	reached, _ := slices.BinarySearchFunc(t.notes, at, func(n note, at time.Time) int { return n.reached.Compare(at) })
	if reached == 0 {
		return Bounds{}
	}
	b := Bounds{Lowest: t.notes[reached-1].revision}
	current, _ := slices.BinarySearchFunc(t.notes, at, func(n note, at time.Time) int { return n.current.Compare(at) })
	if current < len(t.notes) {
		b.Highest = t.notes[current].revision
	} else {
		b.Highest = max(b.Lowest, present)
	}
	if b.Highest < b.Lowest { // two members' clocks have drifted apart, so either may be wrong
		b.Lowest, b.Highest = b.Highest, b.Lowest
	}
	return b
}

// Reach returns a message that states how far back the notes go. It explains why an earlier time cannot be resolved.
func (t Table) Reach() string {
	if !t.Known() {
		return "no member has noted the time of a revision"
	}
	first := t.notes[0]
	return fmt.Sprintf("the members' notes of times reach back only to %s, when the cluster had revision %d",
		first.reached.Local().Format(continuous.TimeLayout), first.revision)
}
