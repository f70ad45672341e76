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

// A NOSPACE alarm stops writes on all members. No write depends on a learner, so a learner that was started with a
// smaller quota than the rest of its cluster must not raise that alarm. The same member would raise the alarm as soon
// as it became a voter. So a learner whose database exceeds its quota is not promoted automatically.

// unlessLearner returns the callback that the store calls when a write exceeds the quota. On a voter, the callback
// calls raiseAlarm. On a learner, it only logs one warning. On a member that is not in its own membership yet, it does
// nothing, because that member is replaying the writes from before it was added.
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

// unlessOverQuota prevents the automatic promotion of a learner whose quota is too small. policy holds the learner's
// --learner-role and quota. If the role is auto or standby, and this member's database has reached that quota, it
// returns a policy with the manual role. Otherwise it returns policy unchanged.
//
// The learner calls unlessOverQuota to check its own database. The leader calls it too, with the learner's policy. That
// is needed because a learner that is still installing a snapshot counts as caught up, but cannot yet tell how large
// its database will be.
//
// While the NOSPACE alarm is already raised, the policy stays unchanged. A promotion does no harm then, and such a
// cluster must still be able to replace a voter.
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

// askSimulatedLearner is the counterpart of askLearner in a simulation. It returns nil if ask is nil.
func (t *Troupe) askSimulatedLearner(ask raftactor.AskLearner) raftactor.AskLearner {
	if ask == nil {
		return nil
	}
	return func(learner proto.Member, answer func(proto.LearnerPolicy)) {
		ask(learner, func(policy proto.LearnerPolicy) { answer(t.unlessOverQuota(policy)) })
	}
}
