package autobootstrap

import (
	"fmt"
	"slices"

	"troupe/proto"
)

// A member whose files are damaged joins its cluster again in the same way as a member without data, with three
// differences:
//
//   - The damaged member never counts as empty. Suppose that m1 is damaged while m2 and m3 lose their volumes. m1's
//     files may then hold the only copy of a write, and a new or restored cluster would lose that write.
//   - The damaged member joins only the cluster that its files came from. Only that cluster is sure to have all the
//     data that the files held.
//   - The damaged member stays out if an operator has removed it, just as a healthy member would.
//
// A damaged member that has been removed still joins again in these cases:
//
//   - The member may itself have requested the removal, in order to be replaced.
//   - The member was removed by --force-new-cluster, which removes all other members only to regain a quorum.
//   - A member with the same peer URL has been added to the cluster since the removal.

// Origin identifies the cluster that a member's damaged files come from. It contains the cluster ID if that could still
// be read, and otherwise the IDs of the cluster's members.
type Origin struct {
	Cluster proto.ClusterID  `json:"cluster,omitempty"`
	Members []proto.MemberID `json:"members,omitempty"`
	// Member is the member ID that the files belong to, or 0 if it could not be read.
	Member proto.MemberID `json:"-"`
	// Asked is true if this member may already have asked a leader to replace it.
	Asked bool `json:"-"`
}

func (o *Origin) matches(a *Response) bool {
	if o.Cluster != 0 {
		return a.Cluster == o.Cluster
	}
	return slices.ContainsFunc(a.Members, func(m proto.Member) bool { return slices.Contains(o.Members, m.ID) })
}

// AssessDamaged is like Assess, but for a member with damaged files. It never concludes AllEmpty.
func AssessDamaged(self *Identity, origin *Origin, replies []Reply) Finding {
	var running []*Response
	for _, r := range genuine(replies, self.Listed) {
		if r.Response != nil && r.Response.Stage == Running {
			running = append(running, r.Response)
		}
	}
	switch {
	case len(running) == 0:
		return Finding{Conclusion: Wait, Reason: "waiting for a quorum of the other members, of which none answers that it " +
			"runs with data and --initial-cluster-state=auto"}
	case !slices.ContainsFunc(running, origin.matches):
		return Finding{Conclusion: Wait,
			Reason: fmt.Sprintf("%s is in cluster %s, from which the damaged files do not come; "+
				"to join it nevertheless, move the data directory aside", running[0].Name, running[0].Cluster)}
	}
	removed := slices.ContainsFunc(running, func(a *Response) bool { return a.FormerRemoved })
	if removed && !origin.Asked && !slices.ContainsFunc(running, self.isWantedBy) {
		return Finding{Conclusion: Wait, Reason: fmt.Sprintf("member %s has been removed from the cluster, so it does not "+
			"join again by itself; to let it, move the data directory aside", origin.Member)}
	}
	found := Assess(self, replies) // Assess concludes Wait unless all running members are in one cluster
	found.Replaced = removed
	return found
}

// isWantedBy reports whether the response a shows that the removal of the damaged member i was not meant to keep i out.
// That is the case if --force-new-cluster has removed i, or if a member with i's peer URL has been added again.
func (i *Identity) isWantedBy(a *Response) bool {
	addedAgain := slices.ContainsFunc(a.Members, func(m proto.Member) bool { return overlap(m.PeerURLs, i.PeerURLs()) })
	return a.FormerForcedOut || a.FormerRemoved && addedAgain
}

// QuorumWithout reports whether cluster has a quorum without the member absent. The replies must show a leader, and a
// majority of the voters must report that leader. absent counts as a voter that has not responded.
func QuorumWithout(absent proto.MemberID, cluster proto.ClusterID, replies []Reply) bool {
	responses := map[proto.MemberID]*Response{}
	for _, r := range genuine(replies, nil) {
		if a := r.Response; a != nil && a.Stage == Running && a.Cluster == cluster && a.ID != absent {
			responses[a.ID] = a
		}
	}
	for _, leader := range responses {
		margin := 0
		for _, m := range leader.Members {
			switch a := responses[m.ID]; {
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
