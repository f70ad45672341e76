package raftactor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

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

func TestFailover_RepeatsLostWritesOnce(t *testing.T) {
	for seed := range uint64(10) {
		r := newClusterRig(t, seed)
		leader, a, b := r.roles()
		r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgProp }
		a.put(1)
		r.settle()
		r.lose = func(m *raftpb.Message) bool { return proto.MemberID(m.GetTo()) == a.id }
		a.put(1) // it is committed, but a does not know
		r.settle()
		r.lose = nil
		leader.crash()
		a.put(1)
		r.steps.Run(1000) // it is forwarded, and comes back undelivered around the report
		a.client.ReportDown(leader.id)
		b.client.ReportDown(leader.id)
		r.runFor(150 * time.Millisecond)
		if len(r.acked) != 3 || len(a.state.Keys) != 3 {
			t.Fatalf("seed %d: acknowledged %v, applied %v", seed, r.acked, a.state.Keys)
		}
	}
}

func TestFailover_DoesNotRepeatAWriteWhoseCallerHasLeft(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, a, _ := r.roles()
	r.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgProp }
	left, leave := context.WithCancel(t.Context())
	leave()
	if _, err := a.client.Propose(left, fixture.PutRequest("left")); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	a.put(1)
	r.settle()
	r.lose = nil
	leader.crash()
	r.runFor(3 * time.Second)
	if !slices.Equal(a.state.Keys, r.acked) || len(r.acked) != 1 {
		t.Fatalf("acknowledged %v, applied %v", r.acked, a.state.Keys)
	}
}

// silence drops all messages of a member, as if its host had frozen.
func (r *clusterRig) silence(m *rigMember) {
	r.lose = func(message *raftpb.Message) bool {
		return proto.MemberID(message.GetFrom()) == m.id || proto.MemberID(message.GetTo()) == m.id
	}
}

func TestFailover_ReplacesASilentLeaderAfterOneElectionTimeout(t *testing.T) {
	for seed := range uint64(30) {
		r := newClusterRig(t, seed)
		leader, a, b := r.roles()
		term := leader.client.Status().Term
		r.silence(leader)
		a.put(1)
		b.put(1)
		leader.put(1)
		if r.runFor(995 * time.Millisecond); a.client.Status().Term != term || b.client.Status().Term != term {
			t.Fatalf("seed %d: an election before the timeout", seed)
		}
		if r.runFor(200 * time.Millisecond); len(r.acked) != 2 || a.client.Status().Term != term+1 {
			t.Fatalf("seed %d: acknowledged %v after term %d: %+v", seed, r.acked, term, a.client.Status())
		}
		r.lose = nil
		if r.converge(); len(r.acked) != 3 {
			t.Fatalf("seed %d: acknowledged %v, without the deposed leader's write", seed, r.acked)
		}
	}
}

func TestFailover_KeepsALeaderThatPausesForLessThanTheTimeout(t *testing.T) {
	r := newClusterRig(t, 1)
	leader, a, _ := r.roles()
	term := leader.client.Status().Term
	for range 20 {
		r.silence(leader)
		r.runFor(800 * time.Millisecond)
		r.lose = nil
		r.runFor(time.Second)
	}
	if s := a.client.Status(); s.Term != term || s.Leader != leader.id {
		t.Fatalf("after term %d: %+v", term, s)
	}
}
