package formation

import (
	"fmt"
	"slices"

	"troupe/proto"
)

// A member whose files are damaged is replaced like one without data, with two differences:
//
//   - It never counts as empty. If m1 is damaged while m2 and m3 lose their volumes, its files may hold the only copy
//     of a write, and a new or restored cluster would bury that.
//   - It joins only the cluster that its files came from. Only that one is sure to have all that they held.

// Origin is what damaged files still tell about their cluster: its ID, or else the IDs of its members.
type Origin struct {
	Cluster proto.ClusterID  `json:"cluster,omitempty"`
	Members []proto.MemberID `json:"members,omitempty"`
}

func (o *Origin) matches(a *Answer) bool {
	if o.Cluster != 0 {
		return a.Cluster == o.Cluster
	}
	return slices.ContainsFunc(a.Members, func(m proto.Member) bool { return slices.Contains(o.Members, m.ID) })
}

// AssessDamaged is Assess for a member with damaged files. Its verdict is never AllEmpty.
func AssessDamaged(self *Identity, origin *Origin, replies []Reply) Finding {
	var running []*Answer
	for _, r := range genuine(replies, self.Listed) {
		if r.Answer != nil && r.Answer.Stage == Running {
			running = append(running, r.Answer)
		}
	}
	switch {
	case len(running) == 0:
		return Finding{Verdict: Wait, Reason: "waiting for a quorum of the other members, of which none answers that it " +
			"runs with data and --initial-cluster-state=auto"}
	case !slices.ContainsFunc(running, origin.matches):
		return Finding{Verdict: Wait, Reason: fmt.Sprintf("%s is in cluster %s, from which the damaged files do not come; "+
			"to join it nevertheless, move the data directory aside", running[0].Name, running[0].Cluster)}
	}
	return Assess(self, replies) // which waits unless all are in one cluster
}

// QuorumWithout reports whether the replies show a leader of a cluster that a majority of its voters follows, without
// counting one member.
func QuorumWithout(absent proto.MemberID, cluster proto.ClusterID, replies []Reply) bool {
	answers := map[proto.MemberID]*Answer{}
	for _, r := range genuine(replies, nil) {
		if a := r.Answer; a != nil && a.Stage == Running && a.Cluster == cluster && a.ID != absent {
			answers[a.ID] = a
		}
	}
	for _, leader := range answers {
		margin := 0
		for _, m := range leader.Members {
			switch a := answers[m.ID]; {
			case m.IsLearner:
			case a != nil && a.Leader == leader.ID:
				margin++
			default:
				margin--
			}
		}
		if leader.Leader == leader.ID && margin > 0 {
			return true
		}
	}
	return false
}
