package placement

import (
	"cmp"

	"troupe/proto"
)

// outranks reports whether c would be a better leader than other. Every leadership transfer uses this ranking, whatever
// its reason. The first criterion that differs decides.
func (c candidate) outranks(other candidate, v *View) bool {
	return cmp.Or(
		prefer(c.blocker == "", other.blocker == ""), // a voter without a blocker also meets the next four criteria
		prefer(c.HasMachine(), other.HasMachine()),
		prefer(c.Sound, other.Sound),
		prefer(c.CaughtUp, other.CaughtUp),
		prefer(c.blocker != proto.BlockerUnready, other.blocker != proto.BlockerUnready),
		prefer(!c.withheld, !other.withheld),
		cmp.Compare(c.gain, other.gain),
		cmp.Compare(c.Report.Priority, other.Report.Priority),
		cmp.Compare(c.betterFor, other.betterFor),
		cmp.Compare(c.Match, other.Match),
		// Equal candidates take turns in the order of their IDs, starting after v.Tried. The subtraction wraps around, so
		// v.Tried itself comes last.
		cmp.Compare(other.ID-v.Tried-1, c.ID-v.Tried-1),
	) > 0
}

func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Successor returns the best voter to take over from a leader that must step down, or 0 if there is none. It considers
// the reachable followers for which accepts returns true. The result need not be better than the current leader.
func (p *Planner) Successor(v *View, accepts func(Follower) bool) proto.MemberID {
	var best candidate
	for i := range v.Followers {
		c := p.assess(v, &v.Followers[i])
		c.withheld = false // the leader steps down in any case, so nothing is deferred
		if c.blocker != "" {
			// An unhealthy voter's priority must not outweigh a longer log, or keep equal voters from taking turns.
			c.Report.Priority = 0
		}
		if c.blocker != proto.BlockerUnreachable && accepts(c.Follower) && (best.ID == 0 || c.outranks(best, v)) {
			best = c
		}
	}
	return best.ID
}
