package clusterview

import (
	"fmt"

	"troupe/proto"
)

// Placement says whether the leader is where it should be, by its own judgement.
type Placement struct {
	Leader string `json:"leader"`
	// Preferred is the name of the voter that should lead. It is the leader's if that knows no better one.
	Preferred string `json:"preferred"`
	// Reason and Obstacle are empty if the leader is preferred.
	Reason       string `json:"reason"`
	Obstacle     string `json:"obstacle"`
	PauseSeconds int    `json:"pause_seconds"`
	Line         string `json:"summary"`
}

var obstacles = map[proto.PlacementObstacle]string{
	"":                        "leadership is being handed over",
	proto.ObstacleUnreachable: "the leader cannot reach it",
	proto.ObstacleDisk:        "its disk is full or slow",
	proto.ObstacleUnready:     "it is not ready to lead",
	proto.ObstacleBehind:      "it lacks committed entries, as after a start, or with a slow disk or link",
	proto.ObstacleLinks:       "it does not reach every voter that the leader reaches",
	proto.ObstacleClients:     "the leader has most of the client calls, and the voters that it misses have no clients",
	proto.ObstacleObserving:   "leadership moves there if that stays so for a few seconds",
}

// describePlacement returns nil unless the leader has reported, and either prefers another voter or priorities differ.
func describePlacement(answers []*answer, health Health) *Placement {
	var leader *answer
	names, priorities := map[proto.MemberID]string{}, map[int]bool{}
	for _, a := range answers {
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
	judged, name := leader.status.Placement, names[leader.member.ID]
	preferred, known := names[judged.Preferred]
	switch {
	case !known && len(priorities) < 2:
		return nil
	case !known:
		return &Placement{Leader: name, Preferred: name,
			Line: "Leader placement: " + name + " leads, and knows no voter with a higher priority"}
	}
	why, obstacle := "has a higher priority", obstacles[judged.Obstacle]
	if judged.Reason == proto.ReasonReach {
		why = "reaches more voters"
	}
	if judged.Obstacle == proto.ObstaclePause {
		obstacle = fmt.Sprintf("after the last transfer, leadership stays for another %d s", judged.PauseSeconds)
	} else if obstacle == "" {
		obstacle = printable(string(judged.Obstacle), nameRunesMax)
	}
	return &Placement{Leader: name, Preferred: preferred, Reason: printable(string(judged.Reason), nameRunesMax),
		Obstacle: printable(string(judged.Obstacle), nameRunesMax), PauseSeconds: judged.PauseSeconds,
		Line: fmt.Sprintf("Leader placement: %s %s than the leader %s; %s", preferred, why, name, obstacle)}
}
