package intake

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/nospace"
	"troupe/storeactor"
)

// checkQuotas refuses a write that does not fit. The quotas of prefixes come first: what they refuse raises no alarm.
func (in *Intake) checkQuotas(r *pb.InternalRaftRequest) error {
	if err := in.cfg.Store.CheckPrefixQuotas(r); err != nil {
		return err
	}
	cost := storeactor.QuotaCost(r)
	if err := in.CheckQuota(cost); err != nil || cost == 0 {
		return err
	}
	return in.checkMemory(r)
}

// CheckQuota refuses a write that would grow the database beyond the quota, and raises the NOSPACE alarm, which refuses
// such writes on every member. Cost 0 always fits, so that space can be freed.
func (in *Intake) CheckQuota(cost int) error {
	if cost == 0 || in.cfg.QuotaBytes < 0 {
		return nil
	}
	if in.cfg.Store.State().Sizes.Projected+int64(cost) < in.cfg.QuotaBytes {
		return nil
	}
	in.raiseAlarm()
	return rpcerr.ErrNoSpace
}

// raiseAlarm raises this member's alarm unless it is raised already. It waits, so that a client that was refused sees
// the alarm.
func (in *Intake) raiseAlarm() {
	for _, a := range in.cfg.Store.State().Alarms {
		if a.MemberID == uint64(in.cfg.Member) && a.Alarm == pb.AlarmType_NOSPACE {
			return
		}
	}
	in.alarm.Raise()
}

func newAlarm(cfg *Config) *nospace.Alarm {
	return &nospace.Alarm{Member: cfg.Member, QuotaBytes: cfg.QuotaBytes, Log: cfg.Log, Note: cfg.Store.NoteQuotaRaise,
		Propose: func(r *pb.InternalRaftRequest, done func(error)) {
			began := time.Now()
			_, err := cfg.Raft.Propose(context.Background(), r) // a client that gives up does not take the alarm back
			cfg.RequestTimes.Proposed(r, time.Since(began), err)
			done(err)
		}}
}
