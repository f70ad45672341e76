// Package nospace raises a member's NOSPACE alarm, for the gateway that refuses a write and for the store that has
// applied one beyond the quota.
package nospace

import (
	"sync/atomic"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Alarm is safe for concurrent use.
type Alarm struct {
	Member proto.MemberID
	// Propose proposes a request, whose ID it fills in, and calls done once with the result. It may wait.
	Propose func(r *pb.InternalRaftRequest, done func(error))
	// Note is told the ID of each request, so that --quota-auto-disarm knows its alarm.
	Note func(proto.RequestID)
	// QuotaBytes is for the log.
	QuotaBytes int64
	Log        zerolog.Logger

	raising atomic.Bool
}

// Raise proposes the alarm, unless a proposal is under way: at a full quota every write comes here, and an alarm each
// would fill the log. It waits as long as Propose does.
func (a *Alarm) Raise() {
	if !a.raising.CompareAndSwap(false, true) {
		return
	}
	a.Log.Warn().Int64("quota-backend-bytes", a.QuotaBytes).Msg("database space exceeded, raising alarm NOSPACE")
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: uint64(a.Member), Alarm: pb.AlarmType_NOSPACE}}
	a.Propose(request, func(err error) {
		if err != nil {
			a.Log.Warn().Err(err).Msg("alarm NOSPACE could not be raised; the next write tries again")
		}
		a.raising.Store(false)
	})
	a.Note(proto.RequestID(request.GetHeader().GetID())) // after an error too: the alarm may still be raised
}
