package raftcore

import (
	"strings"
	"testing"
)

// lateSuccessor returns a leader whose successor has needed 8 of raft's 10 ticks to catch up, and has been told to
// campaign. Raft has given the transfer up since, and a write waits.
func lateSuccessor(t *testing.T) *coreScript {
	s := leaderOfThree(t)
	s.turn(t, "propose first")
	s.turn(t, "persisted 3", "transfer 2 moved")
	s.turn(t, "tick 8")
	s.turn(t, "recv MsgAppResp from=2 term=2 index=3", "propose held")
	if !strings.Contains(s.out.String(), "send MsgTimeoutNow to 2") {
		t.Fatalf("the successor is not told to campaign:\n%s", &s.out)
	}
	for range 9 {
		s.turn(t, "recv MsgHeartbeatResp from=3 term=2", "tick 1")
	}
	return s
}

func TestHandOver_ALateSuccessorFindsNoLongerLog(t *testing.T) {
	if s := lateSuccessor(t); !s.core.leads() || s.core.log.last() != 3 {
		t.Errorf("leads %t, and the log ends at %d; want true and 3", s.core.leads(), s.core.log.last())
	}
}

func TestHandOver_WritesGoOnIfTheSuccessorStaysSilent(t *testing.T) {
	s := lateSuccessor(t)
	if s.turn(t, "tick 1"); s.core.log.last() != 4 {
		t.Errorf("the log ends at %d, want 4", s.core.log.last())
	}
}

func TestHandOver_ASuccessorThatIsToldAtOnceGetsOnlyRaftsTime(t *testing.T) {
	s := leaderOfThree(t)
	s.turn(t, "transfer 2 moved")
	s.turn(t, "propose held")
	for range 10 {
		if s.core.log.last() != 2 {
			t.Fatal("the write was not held")
		}
		s.turn(t, "recv MsgHeartbeatResp from=3 term=2", "tick 1")
	}
	if s.core.log.last() != 3 {
		t.Errorf("the log ends at %d, want 3", s.core.log.last())
	}
}
