package placement

import (
	"cmp"

	"troupe/proto"
)

// outranks is the one ranking of voters, whatever the reason for a hand-over. The first difference decides.
func (c candidate) outranks(other candidate, v *View) bool {
	return cmp.Or(
		prefer(c.blocker == "", other.blocker == ""), // a healthy voter passes the next four too
		prefer(c.HasMachine(), other.HasMachine()),
		prefer(c.Sound, other.Sound),
		prefer(c.CaughtUp, other.CaughtUp),
		prefer(c.blocker != proto.BlockerUnready, other.blocker != proto.BlockerUnready),
		prefer(!c.withheld, !other.withheld),
		cmp.Compare(c.gain, other.gain),
		cmp.Compare(c.Report.Priority, other.Report.Priority),
		cmp.Compare(c.betterFor, other.betterFor),
		cmp.Compare(c.Match, other.Match),
		// Equals take turns in the order of their IDs. The distance wraps around, and is greatest for the same voter.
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

// Successor returns the best voter that is reachable and accepted, or 0. It need not be better than the leader.
func (p *Planner) Successor(v *View, accepts func(Follower) bool) proto.MemberID {
	var best candidate
	for i := range v.Followers {
		c := p.assess(v, &v.Followers[i])
		c.withheld = false // this leader goes anyway
		if c.blocker != "" {
			c.Report.Priority = 0 // it must not outweigh a longer log, or keep equals from taking turns
		}
		if c.blocker != proto.BlockerUnreachable && accepts(c.Follower) && (best.ID == 0 || c.outranks(best, v)) {
			best = c
		}
	}
	return best.ID
}
