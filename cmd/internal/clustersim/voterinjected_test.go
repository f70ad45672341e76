//go:build long

package clustersim

import "testing"

const (
	raftCore = "raftactor/internal/raftcore/"
	apply    = "raftactor/internal/applyactor/apply.go"
)

var voterMistakes = []mistake{
	{"the WAL is sent only while that is cheaper than a snapshot", raftCore + "retention.go", "ok || c.machineless", "ok",
		quorumServes},
	{"a follower counts however far it is behind", "cmd/node/internal/peers/quorum.go", "s.Applied >= owed && !s.Behind",
		"true", leavesLast},
	{"a snapshot never counts as applied", apply, "a.machineLost && a.core.next > 0",
		"(a.machineLost && a.core.next > 0 && w.Install == nil)", quorumServes},
	{"leadership stays without a state machine", raftCore + "handover.go", "c.now < c.office.retryAt", "true",
		quorumServes},
	{"no search for an overlap", raftCore + "overlap.go", "s.low > s.high", "true", quorumServes},
	{"no other WAL gets a turn", raftCore + "handover.go", "c.needsOtherWAL()", "false", quorumServes},
	{"a newcomer joins a small cluster as a voter", "cmd/node/autobootstrap/admit.go", "before return free, nil",
		"free = free && voters > 3", quorumKept},
}

func TestInjectedVoterBugs(t *testing.T) { requireFound(t, "../../..", voterMistakes) }
