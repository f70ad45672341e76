package autobootstrap

import (
	"fmt"
	"slices"

	"troupe/proto"
)

// A member whose files are damaged is replaced like one without data, with three differences:
//
//   - It never counts as empty. If m1 is damaged while m2 and m3 lose their volumes, its files may hold the only copy
//     of a write, and a new or restored cluster would bury that.
//   - It joins only the cluster that its files came from. Only that one is sure to have all that they held.
//   - It stays out if an operator has removed it, as a sound member would. The removal that it has asked for itself
//     does not count, nor does --force-new-cluster, which removes all members in order to get a quorum.

// Origin is what damaged files still tell about their cluster: its ID, or else the IDs of its members.
type Origin struct {
	Cluster proto.ClusterID  `json:"cluster,omitempty"`
	Members []proto.MemberID `json:"members,omitempty"`
	// Member is the ID that the files belong to, or 0 if they do not tell.
	Member proto.MemberID `json:"-"`
	// Asked says that the member may have asked a leader to replace it.
	Asked bool `json:"-"`
}

func (o *Origin) matches(a *Response) bool {
	if o.Cluster != 0 {
		return a.Cluster == o.Cluster
	}
	return slices.ContainsFunc(a.Members, func(m proto.Member) bool { return slices.Contains(o.Members, m.ID) })
}

// AssessDamaged is Assess for a member with damaged files. Its verdict is never AllEmpty.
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
	found := Assess(self, replies) // which waits unless all are in one cluster
	found.Replaced = removed
	return found
}

// isWantedBy reports whether an answer shows that the removal of a damaged member was not meant to keep it out.
func (i *Identity) isWantedBy(a *Response) bool {
	addedAgain := slices.ContainsFunc(a.Members, func(m proto.Member) bool { return overlap(m.PeerURLs, i.PeerURLs()) })
	return a.FormerForcedOut || a.FormerRemoved && addedAgain
}

// QuorumWithout reports whether the replies show a leader of a cluster that a majority of its voters follows, without
// counting one member.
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
