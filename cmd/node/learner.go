package node

import (
	"context"
	"errors"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

var errLearnerUnreachable = errors.New("the learner is not connected")

// LearnerPolicy is what this member answers when the leader asks for its role.
func (t *Troupe) LearnerPolicy() proto.LearnerPolicy { return t.cfg.Learner.policy() }

// LearnerPolicy implements peerapi.Learner.
func (m localMember) LearnerPolicy() (proto.MemberID, proto.LearnerPolicy) {
	return m.t.Meta.Member, m.t.LearnerPolicy()
}

// learnerAsker asks learners over the peer port.
func (t *Troupe) learnerAsker() raftactor.AskLearner {
	if t.transport == nil {
		return nil
	}
	return func(m proto.Member, answer func(proto.LearnerPolicy)) {
		go func() {
			policy, _ := t.policyOf(context.Background(), &m) // the zero policy stands for any failure
			answer(policy)
		}()
	}
}

// policyOf asks a learner for its policy. Each of its URLs gets an equal share of the time.
func (t *Troupe) policyOf(ctx context.Context, m *proto.Member) (proto.LearnerPolicy, error) {
	if _, reached := t.transport.Reached(m.ID); reached {
		for _, url := range m.PeerURLs {
			ctx, cancel := context.WithTimeout(ctx, (time.Second+t.cfg.Election)/time.Duration(len(m.PeerURLs)))
			policy, err := t.peers.LearnerPolicy(ctx, url, t.Meta.Cluster, m.ID)
			cancel()
			if err == nil {
				return policy, nil
			}
			t.log.Debug().Err(err).Stringer("member-id", m.ID).Msg("failed to get the role of a learner")
		}
	}
	return proto.LearnerPolicy{}, errLearnerUnreachable
}

// promote carries out a requested promotion, or returns ErrNotLeader if it must be forwarded. A follower checks the
// role too, because the leader may be etcd. The leader refuses a learner that it cannot ask, which may be read-only.
func (t *Troupe) promote(ctx context.Context, id proto.MemberID) (*proto.Membership, error) {
	var policy proto.LearnerPolicy
	var err error
	if m := t.Membership().Member(id); m != nil && m.IsLearner {
		policy, err = t.policyOf(ctx, m)
	}
	switch s := t.Raft.Status(); {
	case policy.Role == proto.LearnerReadOnly:
		t.log.Warn().Stringer("member-id", id).Msg("refused to promote a read-only learner")
		return nil, raftactor.ErrLearnerReadOnly
	case !s.IsLeader() && (s.Leader != 0 || err != nil):
		// The other checks are the leader's: a follower may not have applied the addition of the learner yet.
		return nil, raftactor.ErrNotLeader
	case err != nil:
		t.Raft.CountRefusedPromotion(raftactor.ErrLearnerNotReady)
		return nil, raftactor.ErrLearnerNotReady
	}
	return t.Raft.ChangeMembers(ctx, raftactor.PromoteMember, proto.Member{ID: id})
}

// warnOfUnusedRole only warns, because the quorum may depend on this member.
func (t *Troupe) warnOfUnusedRole() {
	if t.cfg.Learner.staysLearner() && !t.Raft.Status().Learner {
		t.log.Warn().Str("role", string(t.cfg.Learner.Role)).Msg("--learner-role has no effect: this member is a voter")
	}
}
