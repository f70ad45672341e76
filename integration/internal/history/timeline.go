package history

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"
)

// unbounded is the revision after all others.
const unbounded = math.MaxInt64

// bound is a revision at a moment, and what shows it.
type bound struct {
	at       time.Duration
	revision int64
	source   evidence
}

// timeline relates revisions to real time.
type timeline struct {
	// floors say that the store had reached a revision by a moment, because a client had heard of it. ceilings say that
	// it had not passed a revision at a moment, because a call that began then found it. Both ascend in both fields.
	floors, ceilings []bound
}

func (c *checker) buildTimeline() {
	var floors, ceilings []bound
	for _, answered := range c.calls {
		if answered.response == nil {
			continue
		}
		floors = append(floors, bound{answered.end, answered.revision(), answered})
		if answered.linearizable() {
			ceilings = append(ceilings, bound{answered.begin, c.found(answered), answered})
		}
	}
	for _, w := range c.watches {
		for _, d := range w.deliveries {
			for _, e := range d.response.Events {
				floors = append(floors, bound{d.at, e.Kv.GetModRevision(), event{d, e}})
			}
		}
	}
	c.timeline = timeline{highestSoFar(floors), lowestFromThen(ceilings)}
}

// found returns the revision on which an answered call ran.
func (c *checker) found(answered *call) int64 {
	if writer := c.writers[answered.revision()]; writer != nil && writer.call == answered {
		return answered.revision() - 1
	}
	return answered.revision()
}

func byMoment(a, b bound) int { return cmp.Compare(a.at, b.at) }

// highestSoFar keeps the bounds that are higher than all earlier ones.
func highestSoFar(bounds []bound) (kept []bound) {
	slices.SortStableFunc(bounds, byMoment)
	for _, b := range bounds {
		if len(kept) == 0 || b.revision > kept[len(kept)-1].revision {
			kept = append(kept, b)
		}
	}
	return kept
}

// lowestFromThen keeps the bounds that are lower than all later ones.
func lowestFromThen(bounds []bound) (kept []bound) {
	slices.SortStableFunc(bounds, byMoment)
	for _, b := range slices.Backward(bounds) {
		if len(kept) == 0 || b.revision < kept[len(kept)-1].revision {
			kept = append(kept, b)
		}
	}
	slices.Reverse(kept)
	return kept
}

// floor returns the highest revision that a client had heard of before a moment.
func (t *timeline) floor(at time.Duration) bound {
	if n := sort.Search(len(t.floors), func(i int) bool { return t.floors[i].at >= at }); n > 0 {
		return t.floors[n-1]
	}
	return bound{}
}

// ceiling returns the lowest revision that a call found after a moment.
func (t *timeline) ceiling(at time.Duration) bound {
	if n := sort.Search(len(t.ceilings), func(i int) bool { return t.ceilings[i].at > at }); n < len(t.ceilings) {
		return t.ceilings[n]
	}
	return bound{at: never, revision: unbounded}
}

// heard returns when a client first heard of a revision or a later one.
func (t *timeline) heard(revision int64) time.Duration {
	if n := sort.Search(len(t.floors), func(i int) bool { return t.floors[i].revision >= revision }); n < len(t.floors) {
		return t.floors[n].at
	}
	return never
}

// checkRealTime requires that no call runs on a state older than one that any client knew before the call began.
func (c *checker) checkRealTime() {
	for _, answered := range c.calls {
		if answered.response == nil || !answered.linearizable() {
			continue
		}
		found, known := c.found(answered), c.timeline.floor(answered.begin)
		if found >= known.revision {
			continue
		}
		guarantee := Serializability
		if found != answered.revision() {
			guarantee = Durability // the store has gone back, and makes a revision for the second time
		}
		problem := fmt.Sprintf("a call ran on revision %d, although %d existed before it began", found, known.revision)
		c.report(guarantee, problem, known.source, answered)
	}
}

// checkMemberRevisions requires the same of calls that accept stale data, among the answers of one ready member.
func (c *checker) checkMemberRevisions() {
	var reads []*operation
	floors := map[string][]bound{}
	for _, op := range c.operations {
		if op.response == nil || c.covering(Ready, op.member, op.begin, op.end) == nil {
			continue
		}
		floors[op.member] = append(floors[op.member], bound{op.end, op.revision(), op.call})
		if !op.linearizable() {
			reads = append(reads, op)
		}
	}
	members := map[string]*timeline{}
	for member, bounds := range floors {
		members[member] = &timeline{floors: highestSoFar(bounds)}
	}
	for _, read := range reads {
		if known := members[read.member].floor(read.begin); read.revision() < known.revision {
			problem := fmt.Sprintf("%s went from revision %d to %d", read.member, known.revision, read.revision())
			c.report(RevisionOrder, problem, known.source, read.call)
		}
	}
}
