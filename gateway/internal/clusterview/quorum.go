package clusterview

import (
	"slices"

	"troupe/proto"
)

// quorumState is what the local member can tell about the cluster's quorum. A failed read does not prove that the
// quorum is lost: the member's own disk may be stalled, or only its link to the leader may be down.
type quorumState int

const (
	quorumMissing quorumState = iota
	// quorumConfirmed means that a majority has just confirmed this member's linearizable read.
	quorumConfirmed
	// quorumOfOthers means that this member's read has failed, but a peer reports that a majority has recently confirmed
	// its leader.
	quorumOfOthers
	// quorumUnknown means that this member's linearizable read has failed, but that its own stalled disk can explain the
	// failure: a majority of the voters is reachable and has no stalled disk. No peer reports a leader that a quorum has
	// confirmed. Peers that run etcd never report that.
	quorumUnknown
)

func (v *View) assessQuorum(responses []*response, health Health) quorumState {
	var stalledHere, confirmedByPeer bool
	mayWork := v.Voters
	reachable := 0
	for _, a := range responses {
		local := a.member.ID.String() == v.MemberID
		stalledHere = stalledHere || local && a.status.DiskStalled
		confirmedByPeer = confirmedByPeer || !local && a.status.Confirmed && !a.status.DiskStalled
		switch {
		case a.member.IsLearner:
		case a.status.DiskStalled:
			mayWork--
		case a.reachable:
			reachable++
		}
	}
	switch majority := v.Voters/2 + 1; {
	case health.Quorum:
		return quorumConfirmed
	case confirmedByPeer && mayWork >= majority:
		return quorumOfOthers
	case stalledHere && reachable >= majority:
		return quorumUnknown
	}
	return quorumMissing
}

// leaderCommit returns the leader's commit index, or 0 if no leader is confirmed by a quorum, or if that leader has not
// reported its index. The index of an unconfirmed leader is not used, because the real leader may be far ahead of it.
func (v *View) leaderCommit(responses []*response, health Health) proto.Index {
	i := slices.IndexFunc(responses, func(a *response) bool {
		if health.Quorum {
			return a.member.ID == health.Leader
		}
		return v.assessQuorum(responses, health) == quorumOfOthers && a.status.Leads && a.status.Confirmed
	})
	if i < 0 {
		return 0
	}
	return responses[i].status.Commit
}
