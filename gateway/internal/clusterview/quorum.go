package clusterview

import (
	"slices"

	"troupe/proto"
)

// quorumState is what a member knows of the quorum. Its own read can fail while the cluster works: its disk is stalled,
// or only its link to the leader is down.
type quorumState int

const (
	quorumMissing quorumState = iota
	// quorumConfirmed means that a majority has just answered this member's read.
	quorumConfirmed
	// quorumOfOthers means that the read has failed, but a peer's have not.
	quorumOfOthers
	// quorumUnknown means that its stalled disk explains the failure, and that no peer tells, as etcd does not.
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

// leaderCommit returns the leader's commit index, or 0. Without a quorum, the real leader may be far ahead.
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
