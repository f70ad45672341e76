package raftactor

import (
	"testing"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

func TestPublish_AnnouncesLeadershipButNotProgress(t *testing.T) {
	c, told := NewClient(), 0
	c.view.Store(&raftcore.View{Status: &proto.RaftStatus{}})
	a := &raftActor{client: c, cfg: &Config{LeadershipChanged: func() { told++ }}}
	for _, step := range []struct {
		status      proto.RaftStatus
		told, ended bool
	}{
		{proto.RaftStatus{Term: 1}, true, false},
		{proto.RaftStatus{Term: 1, Leader: 2}, true, true},
		{proto.RaftStatus{Term: 1, Leader: 2, Commit: 5, Applied: 4}, false, false},
		{proto.RaftStatus{Term: 1, Leader: 2, LeaderTerm: 1}, true, false},
		{proto.RaftStatus{Term: 1, Leader: 2, LeaderTerm: 1, Learner: true}, true, false},
		{proto.RaftStatus{Term: 1, Learner: true}, true, true},
	} {
		before, leader := told, c.Status().Leader
		early, cancel := c.WhileLeader(t.Context(), leader)
		defer cancel()
		a.publish(&raftcore.View{Status: &step.status})
		late, cancel := c.WhileLeader(t.Context(), leader)
		defer cancel()
		if (told > before) != step.told || (late.Err() != nil) != step.ended {
			t.Fatalf("%+v: told %d times, the old leader's context: %v", step.status, told-before, late.Err())
		}
		if step.ended {
			<-early.Done()
		}
	}
}
