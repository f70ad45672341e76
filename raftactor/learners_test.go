package raftactor

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/membership"
)

// learnerRig is three voters and a standby, member 4.
type learnerRig struct {
	*clusterRig
	leader, follower, victim, learner *rigMember
}

func newLearnerRig(t *testing.T, seed uint64) *learnerRig {
	r := &learnerRig{clusterRig: newClusterRig(t, seed)}
	r.configure = func(cfg *Config) {
		cfg.Joining, cfg.SnapshotCount = cfg.Meta.Member == 4, 20
		cfg.AskLearner = func(_ proto.Member, answer func(proto.LearnerPolicy)) {
			answer(proto.LearnerPolicy{Role: proto.LearnerStandby, Delay: 3 * time.Second})
		}
	}
	r.restart(r.members...)
	r.leader, r.follower, r.victim = r.roles()
	r.learner = &rigMember{rig: r.clusterRig, id: 4, disk: disktest.New(seed)}
	r.members = append(r.members, r.learner)
	r.change(AddMember, proto.Member{ID: 4, IsLearner: true, PeerURLs: []string{"http://127.0.0.1:4"}})
	r.learner.start()
	for _, m := range r.members {
		name := &membershippb.ClusterMemberAttrSetRequest{Member_ID: uint64(m.id),
			MemberAttributes: &membershippb.Attributes{Name: m.id.String()}}
		r.check(r.leader.client.ProposeTo(&etcdserverpb.InternalRaftRequest{ClusterMemberAttrSet: name}, r.mustSucceed()))
	}
	r.wantAfterAWhile(3, 1)
	return r
}

func (r *learnerRig) mustSucceed() actors.Reply[*proto.Result] {
	return actors.ReplyTo(func(_ *proto.Result, err error) {
		if err != nil {
			r.t.Error(err)
		}
	})
}

func (r *learnerRig) change(verb MemberVerb, m proto.Member) {
	r.check(r.leader.client.ChangeMembersTo(verb, m, r.mustSucceed()))
	r.settle()
}

func (r *learnerRig) restart(members ...*rigMember) {
	for _, m := range members {
		m.crash()
		m.start()
	}
}

func (r *learnerRig) wantAfterAWhile(voters, nonVoters int) {
	r.t.Helper()
	for range 150 {
		r.tick()
	}
	if m := r.follower.state.Membership; membership.Learners(m) != nonVoters || len(m.Members) != voters+nonVoters {
		r.t.Fatalf("got %+v, want %d voters and %d learners", m.Members, voters, nonVoters)
	}
}

func TestStandby_BetweenRemovalAndPromotion(t *testing.T) {
	for name, event := range map[string]func(*learnerRig){
		"nothing":           func(*learnerRig) {},
		"the voter returns": func(r *learnerRig) { r.victim.start() },
		"all restart":       func(r *learnerRig) { r.restart(r.leader, r.follower, r.learner) },
		"the leader changes": func(r *learnerRig) {
			r.check(r.leader.client.MoveLeaderTo(r.follower.id, actors.NewReply[struct{}]()))
			if r.settle(); !r.follower.client.Status().IsLeader() {
				r.t.Fatal("the leader has not changed")
			}
		},
		"the standby dies": func(r *learnerRig) {
			r.learner.crash()
			r.leader.put(1)
			if r.wantAfterAWhile(2, 1); len(r.acked) != 1 {
				r.t.Fatal("the quorum is lost")
			}
			r.learner.start()
		},
		"all restart from later snapshots": func(r *learnerRig) {
			r.learner.crash()
			r.leader.put(50)
			r.wantAfterAWhile(2, 1)
			r.leader.checkpoint()
			r.follower.checkpoint()
			r.wantAfterAWhile(2, 1)
			r.restart(r.leader, r.follower)
			r.learner.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range fixture.Shortened(3, 1) {
				r := newLearnerRig(t, seed)
				r.victim.crash()
				r.until("the removal", func() bool { return membership.IsRemoved(r.leader.state.Membership, r.victim.id) })
				if membership.Learners(r.leader.state.Membership) != 1 {
					t.Fatal("the standby was promoted first")
				}
				event(r)
				r.wantAfterAWhile(3, 0)
			}
		})
	}
}

func TestStandby_IgnoresAnOperatorsRemoval(t *testing.T) {
	r := newLearnerRig(t, 1)
	r.victim.crash()
	r.change(RemoveMember, proto.Member{ID: r.victim.id})
	r.wantAfterAWhile(2, 1)
}
