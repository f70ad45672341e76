package raftactor

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/raftcore"
)

// runFor advances virtual time in steps that are shorter than any delay of a failover.
func (r *clusterRig) runFor(d time.Duration) {
	const step = 5 * time.Millisecond
	for r.settle(); d > 0; d -= step {
		r.clock.Advance(step)
		r.settle()
	}
}

func (m *rigMember) leads() bool { return m.client.Status().LeaderTerm != 0 }

func TestFailover_ElectsWhoeverHasTheLog(t *testing.T) {
	for seed := range uint64(30) {
		r := newClusterRig(t, seed)
		leader, a, b := r.roles()
		term := leader.client.Status().Term
		behind := []proto.MemberID{0, a.id, b.id}[seed%3]
		r.lose = func(m *raftpb.Message) bool { return proto.MemberID(m.GetTo()) == behind }
		leader.put(3)
		r.settle()
		r.lose = nil
		leader.crash()
		a.client.ReportDown(leader.id)
		r.runFor(time.Duration(seed/3) * 10 * time.Millisecond) // b notices later, so that turns collide
		b.client.ReportDown(leader.id)
		r.runFor(150 * time.Millisecond)
		if !a.leads() && !b.leads() || a.client.Status().Term != term+1 {
			t.Fatalf("seed %d: after term %d: %+v, %+v", seed, term, a.client.Status(), b.client.Status())
		}
		leader.start()
		r.converge()
	}
}

func TestFailover_SupportsOneCampaignAtATime(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, a, b := r.roles()
	granted := map[proto.MemberID]bool{}
	r.lose = func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject() {
			granted[proto.MemberID(m.GetTo())] = true
		}
		return true
	}
	a.client.ReportDown(leader.id)
	term := uint64(a.client.Status().Term)
	for _, from := range []*rigMember{b, leader} {
		a.client.Receive(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: new(uint64(from.id)), To: new(uint64(a.id)),
			Term: new(term + 1), LogTerm: &term, Index: new(uint64(1000))})
	}
	if r.settle(); len(granted) != 1 || !granted[b.id] {
		t.Errorf("granted to %v, want only %v", granted, b.id)
	}
}

func TestFailover_OneMistakenFollowerChangesNothing(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, a, b := r.roles()
	term := leader.client.Status().Term
	b.client.ReportDown(a.id)
	a.client.ReportDown(leader.id)
	a.put(1)
	r.runFor(3 * time.Second)
	if s := a.client.Status(); s.Term != term || s.Leader != leader.id || len(r.acked) != 1 {
		t.Fatalf("%+v, acknowledged %v", s, r.acked)
	}
	for _, want := range []proto.MemberID{leader.id, 0} { // within the pause, and after it
		a.client.ReportDown(leader.id)
		if r.settle(); a.client.Status().Leader != want {
			t.Fatalf("the follower's leader is %v, want %v", a.client.Status().Leader, want)
		}
		r.runFor(raftcore.FailoverPauseElections * time.Second)
	}
}

func TestFailover_AnswersForwardedWritesWithoutSendingThemAgain(t *testing.T) {
	for seed := range uint64(10) {
		r := newClusterRig(t, seed)
		leader, a, b := r.roles()
		r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgProp }
		var answer error
		r.check(a.client.ProposeTo(fixture.PutRequest("lost"),
			actors.ReplyTo(func(_ *proto.Result, err error) { answer = err })))
		r.settle()
		r.lose = nil
		leader.crash()
		a.put(1)
		r.steps.Run(1000) // it is forwarded, and comes back undelivered around the report
		a.client.ReportDown(leader.id)
		b.client.ReportDown(leader.id)
		r.runFor(50 * time.Millisecond)
		if !errors.Is(answer, ErrTimeoutLeaderFail) || len(r.acked) != 1 || len(a.state.Keys) != 1 {
			t.Fatalf("seed %d: answer %v, acknowledged %v, applied %v", seed, answer, r.acked, a.state.Keys)
		}
	}
}
