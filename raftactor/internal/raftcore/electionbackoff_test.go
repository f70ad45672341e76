package raftcore

import "testing"

func TestElectionBackoff_EndsWhenSilencesNoLongerRecur(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 1, 1, 1, 1, 0, 70, false)
	s.core.cfg.FastFailover = true
	const heartbeat = "recv MsgHeartbeat from=2 term=3 commit=1"
	s.turn(t, "recv MsgHeartbeat from=2 term=1 commit=1", "silence 10", "recv MsgHeartbeat from=3 term=2 commit=1",
		"recv MsgHeartbeatResp from=2 term=2")
	s.turn(t, "silence 10", heartbeat, "recv MsgHeartbeatResp from=3 term=3", heartbeat)
	for range backoffElections * s.core.cfg.ElectionTicks {
		if s.core.failover.extra == 0 {
			t.Fatalf("not patient at tick %d", s.core.now)
		}
		s.turn(t, "tick 1", heartbeat)
	}
	if s.core.failover.extra != 0 {
		t.Error("still patient")
	}
}
