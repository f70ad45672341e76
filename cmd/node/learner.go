package node

import (
	"context"
	"errors"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
)

var errLearnerUnreachable = errors.New("the learner is not connected")

// LearnerPolicy returns the learner role and the quota that this member reports when the leader asks for them.
func (t *Troupe) LearnerPolicy() proto.LearnerPolicy {
	policy := config.Policy(config.LearnerOf(&t.cfg))
	policy.QuotaBytes = config.Quota(&t.cfg)
	return t.unlessOverQuota(policy)
}

// LearnerPolicy implements peerapi.Learner.
func (m localMember) LearnerPolicy() (proto.MemberID, proto.LearnerPolicy) {
	return m.t.Meta.Member, m.t.LearnerPolicy()
}

// askLearner is raftactor.Config.LearnerPolicy: it asks the learner m for its policy. It returns the zero policy if the
// request fails for any reason.
func (t *Troupe) askLearner(ctx context.Context, m proto.Member) proto.LearnerPolicy {
	policy, _ := t.policyOf(ctx, &m)
	return t.unlessOverQuota(policy)
}

// policyOf asks a learner for its policy. It tries the learner's peer URLs in turn, and gives each URL an equal share
// of the timeout.
func (t *Troupe) policyOf(ctx context.Context, m *proto.Member) (proto.LearnerPolicy, error) {
	if _, reached := t.transport.Reached(m.ID); reached {
		for _, url := range m.PeerURLs {
			ctx, cancel := context.WithTimeout(ctx, (time.Second+t.cfg.Election)/time.Duration(len(m.PeerURLs)))
			policy, err := t.peers.LearnerPolicy(ctx, url, t.Meta.Cluster, m.ID)
			cancel()
			if err == nil {
				t.learnerRoles.Store(m.ID, policy.Role)
				return policy, nil
			}
			t.log.Debug().Err(err).Stringer("member-id", m.ID).Str("member-name", m.Name).
				Msg("failed to get the role of a learner")
		}
	}
	return proto.LearnerPolicy{}, errLearnerUnreachable
}

// promote promotes the learner id at a client's request. It returns ErrNotLeader if the request must be forwarded to
// the leader.
//
// promote refuses a learner with --learner-role=read-only. A follower makes that check too, because the leader may run
// etcd, which has no learner roles. If the learner does not respond, promote uses the role that the learner last
// reported. It refuses an unresponsive learner with any other role if the quorum would depend on that learner after the
// promotion. Otherwise it passes the request to raft, which makes its own checks.
func (t *Troupe) promote(ctx context.Context, id proto.MemberID) (*proto.Membership, error) {
	var readOnly bool
	var err error
	if m := t.Membership().Member(id); m != nil && m.IsLearner {
		_, err = t.policyOf(ctx, m)
		role, _ := t.learnerRoles.Load(id)
		readOnly = role == proto.LearnerReadOnly
	}
	switch s := t.Raft.Status(); {
	case readOnly:
		t.log.Warn().Stringer("member-id", id).Str("member-name", t.Membership().NameOf(id)).
			Msg("refused to promote a read-only learner")
		return nil, raftactor.ErrLearnerReadOnly
	case !s.IsLeader() && (s.Leader != 0 || err != nil):
		// Leave the other checks to the leader, because a follower may not have applied the addition of the learner yet.
		return nil, raftactor.ErrNotLeader
	case err != nil && !t.canSpareNewVoter():
		t.Raft.CountRefusedPromotion(raftactor.ErrLearnerNotReady)
		return nil, raftactor.ErrLearnerNotReady
	}
	return t.Raft.ChangeMembers(ctx, raftactor.PromoteMember, proto.Member{ID: id})
}

// canSpareNewVoter reports whether the voters that are connected now would still be a quorum if the cluster gained one
// more voter that is unreachable.
func (t *Troupe) canSpareNewVoter() bool {
	voters, connected := 1, 0
	for _, m := range t.Membership().Members {
		if m.IsLearner {
			continue
		}
		voters++
		if _, reached := t.transport.Reached(m.ID); reached || m.ID == t.Meta.Member {
			connected++
		}
	}
	return connected > voters/2
}

// warnOfUnusedRole logs a warning if --learner-role asks this member to stay a learner, but the member is already a
// voter. That is not an error, because the quorum may depend on this member.
func (t *Troupe) warnOfUnusedRole() {
	if config.StaysLearner(t.cfg.Learner) && !t.Raft.Status().Learner {
		t.log.Warn().Str("role", string(t.cfg.Learner.Role)).Msg("--learner-role has no effect: this member is a voter")
	}
}
