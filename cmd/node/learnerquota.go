package node

import (
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/node/internal/config"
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

// promotionStopsWrites reports whether this member would raise NOSPACE as a voter. That does no harm while the alarm
// is raised anyway, and such a cluster must still be able to replace a lost voter.
func (t *Troupe) promotionStopsWrites() bool {
	state, quota := t.Store.State(), config.Quota(&t.cfg)
	alarmed := slices.ContainsFunc(state.Alarms, func(a storeactor.Alarm) bool { return a.Type == pb.AlarmType_NOSPACE })
	return quota > 0 && state.Sizes.Projected(state.Unwritten) >= quota && !alarmed
}
