package clusterview

import (
	"fmt"

	"troupe/proto"
)

// Placement describes whether the leader is the voter that should lead, as the leader itself has determined.
type Placement struct {
	Leader string `json:"leader"`
	// Preferred is the name of the voter that should lead. It equals Leader if the leader knows of no better voter.
	Preferred string `json:"preferred"`
	// Reason is why Preferred should lead, and Blocker is what prevents the transfer. Both are empty if the leader itself
	// is preferred.
	Reason       string `json:"reason"`
	Blocker      string `json:"obstacle"`
	PauseSeconds int    `json:"pause_seconds"`
	Line         string `json:"summary"`
}

var blockers = map[proto.PlacementBlocker]string{
	"":                       "leadership is being handed over",
	proto.BlockerUnreachable: "the leader cannot reach it",
	proto.BlockerDisk:        "its disk is full or slow",
	proto.BlockerUnready:     "it is not ready to lead",
	proto.BlockerBehind:      "it lacks committed entries, as after a start, or with a slow disk or link",
	proto.BlockerLinks:       "it does not reach every voter that the leader reaches",
	proto.BlockerClients:     "the leader has most of the client calls, and the voters that it misses have no clients",
	proto.BlockerObserving:   "leadership moves there if that stays so for a few seconds",
}

// describePlacement describes which voter should lead, according to the leader's status. It returns nil if the leader
// has not reported that, or if a quorum has confirmed another leader than the one that reported. It also returns nil if
// the leader prefers no other voter, and all voters have the same priority.
func describePlacement(responses []*response, health Health) *Placement {
	var leader *response
	names, priorities := map[proto.MemberID]string{}, map[int]bool{}
	for _, a := range responses {
		names[a.member.ID] = Name(&a.member)
		if a.status.Leads && a.status.Placement != nil && (leader == nil || a.status.Term > leader.status.Term) {
			leader = a
		}
		if a.status.LeaderPriority != nil && !a.member.IsLearner {
			priorities[*a.status.LeaderPriority] = true
		}
	}
	if leader == nil || health.Quorum && leader.member.ID != health.Leader {
		return nil
	}
	checked, name := leader.status.Placement, names[leader.member.ID]
	preferred, known := names[checked.Preferred]
	switch {
	case !known && len(priorities) < 2:
		return nil
	case !known:
		return &Placement{Leader: name, Preferred: name,
			Line: "Leader placement: " + name + " leads, and knows no voter with a higher priority"}
	}
	why, blocker := "has a higher priority", blockers[checked.Blocker]
	if checked.Reason == proto.ReasonReach {
		why = "reaches more voters"
	}
	if checked.Blocker == proto.BlockerPause {
		blocker = fmt.Sprintf("after the last transfer, leadership stays for another %d s", checked.PauseSeconds)
	} else if blocker == "" {
		blocker = printable(string(checked.Blocker), nameRunesMax)
	}
	return &Placement{Leader: name, Preferred: preferred, Reason: printable(string(checked.Reason), nameRunesMax),
		Blocker: printable(string(checked.Blocker), nameRunesMax), PauseSeconds: checked.PauseSeconds,
		Line: fmt.Sprintf("Leader placement: %s %s than the leader %s; %s", preferred, why, name, blocker)}
}
