package raftcore

import (
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

func TestRemoval_ALeaderStepsDownAndRepeatsTheCommitToThoseWhoHaveTheEntry(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 1, 1, 1, 1, 0, 70, true)
	for _, line := range []string{
		"recv MsgTimeoutNow from=2 term=1", "persisted 1", "recv MsgVoteResp from=2 term=2", "persisted 2",
		"recv MsgAppResp from=2 term=2 index=2", "recv MsgAppResp from=3 term=2 index=2", "published 2",
		"change remove 1", "persisted 3", "recv MsgAppResp from=2 term=2 index=3",
	} {
		s.turn(t, line)
	}
	s.core.Handle(&ConfChanged{Index: 3, Result: &proto.Result{},
		Change: &raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(1))}})
	s.turn(t, "published 3")
	if s.core.leads() {
		t.Fatal("the removed member leads on")
	}
	var sent string
	for range 30 {
		s.turn(t, "tick 1")
		sent += s.out.String()
	}
	const heartbeat = "send MsgHeartbeat to 2 term=2 index=0 commit=3\n"
	if strings.Count(sent, heartbeat) != 20 || strings.Count(sent, "send") != 20 {
		t.Errorf("want only %q, for two election timeouts; got\n%s", heartbeat, sent)
	}
}
