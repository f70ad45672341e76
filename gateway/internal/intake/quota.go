package intake

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/nospace"
	"troupe/storeactor"
)

// checkQuotas rejects a write that exceeds a prefix quota, the backend quota or the available memory. Prefix quotas are
// checked first, so that a write that they reject does not raise the NOSPACE alarm.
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

// CheckQuota rejects a write that would grow the database beyond the backend quota. It then also raises the NOSPACE
// alarm, which makes every member reject such writes. cost is the estimated number of bytes that the write adds. A
// write with a cost of 0, such as a deletion, always passes, so that clients can free space.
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

// raiseAlarm raises this member's NOSPACE alarm, unless it is raised already. It waits for the proposal, so that the
// client whose write was rejected can then see the alarm.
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
			_, err := cfg.Raft.Propose(context.Background(), r) // the alarm must be raised even if the client gives up
			cfg.RequestTimes.Proposed(r, time.Since(began), err)
			done(err)
		}}
}
