package guard

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/nospace"
	"troupe/storeactor"
)

// checkQuotas refuses a write that does not fit. The quotas of prefixes come first: what they refuse raises no alarm.
func (g *Guard) checkQuotas(r *pb.InternalRaftRequest) error {
	if err := g.cfg.Optional.CheckPrefixQuotas(r); err != nil {
		return err
	}
	return g.checkQuota(storeactor.QuotaCost(r))
}

// checkQuota refuses a write that would grow the database beyond the quota, and raises the NOSPACE alarm, which refuses
// such writes on every member. Cost 0 always fits, so that space can be freed.
func (g *Guard) checkQuota(cost int) error {
	if cost == 0 || g.cfg.QuotaBytes < 0 {
		return nil
	}
	if g.cfg.Store.State().Sizes.Projected+int64(cost) < g.cfg.QuotaBytes {
		return nil
	}
	g.raiseAlarm()
	return rpcerr.ErrNoSpace
}

// raiseAlarm raises this member's alarm unless it is raised already. It waits, so that a client that was refused sees
// the alarm.
func (g *Guard) raiseAlarm() {
	for _, a := range g.cfg.Store.State().Alarms {
		if a.MemberID == uint64(g.cfg.Member) && a.Alarm == pb.AlarmType_NOSPACE {
			return
		}
	}
	g.alarm.Raise()
}

func newAlarm(cfg *Config) *nospace.Alarm {
	return &nospace.Alarm{Member: cfg.Member, QuotaBytes: cfg.QuotaBytes, Log: cfg.Log, Note: cfg.Optional.NoteQuotaRaise,
		Propose: func(r *pb.InternalRaftRequest, done func(error)) {
			began := time.Now()
			_, err := cfg.Raft.Propose(context.Background(), r) // a client that gives up does not take the alarm back
			cfg.RequestTimes.Proposed(r, time.Since(began), err)
			done(err)
		}}
}
