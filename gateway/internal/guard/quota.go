package guard

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/backend"
	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
)

// checkQuota refuses a write that would grow the database beyond the quota, and raises the NOSPACE alarm, which refuses
// such writes on every member. Cost 0 always fits, so that space can be freed.
func (g *Guard) checkQuota(ctx context.Context, cost int) error {
	if cost == 0 || g.cfg.QuotaBytes < 0 {
		return nil
	}
	if g.cfg.Store.State().Sizes.Projected+int64(cost) < g.cfg.QuotaBytes {
		return nil
	}
	g.raiseAlarm(ctx)
	return rpcerr.ErrNoSpace
}

// raiseAlarm raises this member's alarm unless it is raised already. Only one call does so at a time: at a full quota
// every write comes here, and an alarm each would fill the log. It waits, so that a client that was refused sees the
// alarm.
func (g *Guard) raiseAlarm(ctx context.Context) {
	member := uint64(g.cfg.Member)
	for _, a := range g.cfg.Store.State().Alarms {
		if a.MemberID == member && a.Alarm == pb.AlarmType_NOSPACE {
			return
		}
	}
	if !g.raisingAlarm.CompareAndSwap(false, true) {
		return
	}
	defer g.raisingAlarm.Store(false)
	g.cfg.Log.Warn().Int64("quota-backend-bytes", g.cfg.QuotaBytes).Msg("database space exceeded, raising alarm NOSPACE")
	// A client that gives up does not take the alarm back.
	began := time.Now()
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE}}
	_, err := g.cfg.Raft.Propose(context.WithoutCancel(ctx), request)
	if store, ok := g.cfg.Store.(backend.QuotaNotes); ok { // after an error too: the alarm may still be raised
		store.NoteQuotaRaise(proto.RequestID(request.GetHeader().GetID()))
	}
	g.cfg.RequestTimes.Proposed(request, time.Since(began), err)
	if err != nil {
		g.cfg.Log.Warn().Err(err).Msg("alarm NOSPACE could not be raised; the next refused write tries again")
	}
}
