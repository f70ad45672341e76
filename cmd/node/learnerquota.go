package node

import (
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A NOSPACE alarm stops the writes of all members. No write needs a learner, so a learner that was started with a
// smaller quota than its cluster's must not raise one. As a voter it would, so it is not promoted automatically.

// unlessLearner returns the store's callback for a write that exceeds the quota. A member that is not in the membership
// yet is replaying the writes from before it was added.
func (t *Troupe) unlessLearner(raiseAlarm func()) func() {
	warn := sync.OnceFunc(func() {
		t.log.Warn().Int64("quota-backend-bytes", config.Quota(&t.cfg)).Msg("the database of this learner exceeds its " +
			"quota; a learner raises no alarm, but is not promoted automatically; give it the voters' --quota-backend-bytes")
	})
	return func() {
		switch self := t.Membership().Member(t.Meta.Member); {
		case self == nil:
		case self.IsLearner:
			warn()
		default:
			raiseAlarm()
		}
	}
}

// unlessOverQuota replaces a learner's role by manual if this member's database exceeds that learner's quota. The
// learner calls it for its own file. The leader calls it too, because a learner that is still installing a snapshot
// counts as caught up, and does not know yet how large its database will be.
//
// A promotion does no harm while NOSPACE is raised anyway, and such a cluster must still be able to replace a voter.
func (t *Troupe) unlessOverQuota(policy proto.LearnerPolicy) proto.LearnerPolicy {
	state := t.Store.State()
	automatic := policy.Role == proto.LearnerAuto || policy.Role == proto.LearnerStandby
	exceeded := policy.QuotaBytes > 0 && state.Sizes.Projected(state.Unwritten) >= policy.QuotaBytes
	alarmed := slices.ContainsFunc(state.Alarms, func(a storeactor.Alarm) bool { return a.Type == pb.AlarmType_NOSPACE })
	if automatic && exceeded && !alarmed {
		return proto.LearnerPolicy{Role: proto.LearnerManual}
	}
	return policy
}

// askSimulatedLearner is askLearner for a simulation. It returns nil if the simulation asks no learners.
func (t *Troupe) askSimulatedLearner(ask raftactor.AskLearner) raftactor.AskLearner {
	if ask == nil {
		return nil
	}
	return func(learner proto.Member, answer func(proto.LearnerPolicy)) {
		ask(learner, func(policy proto.LearnerPolicy) { answer(t.unlessOverQuota(policy)) })
	}
}
