package times

import (
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// Bounds enclose the revision that the cluster had at some time.
type Bounds struct {
	// Lowest is 0 if the notes do not reach back to that time.
	Lowest, Highest int64
}

func (b Bounds) String() string {
	if b.Lowest == b.Highest {
		return fmt.Sprint("the cluster had revision ", b.Lowest, " at that time")
	}
	return fmt.Sprintf("the cluster had a revision from %d to %d at that time", b.Lowest, b.Highest)
}

// At returns the bounds for a time. present is a revision that was read after that time.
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

// Reach says where the notes begin, for a time that lies before them.
func (t Table) Reach() string {
	if !t.Known() {
		return "no member has noted the time of a revision"
	}
	first := t.notes[0]
	return fmt.Sprintf("the members' notes of times reach back only to %s, when the cluster had revision %d",
		first.reached.Local().Format(continuous.TimeLayout), first.revision)
}
