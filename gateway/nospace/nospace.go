// Package nospace raises a member's NOSPACE alarm. The gateway uses it when it rejects a write that would exceed the
// backend quota, and the store uses it when an applied write has exceeded the quota.
package nospace

import (
	"sync/atomic"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Alarm raises the NOSPACE alarm of one member. It is safe for concurrent use.
type Alarm struct {
	Member proto.MemberID
	// Propose sets the request's ID, proposes the request, and calls done once with the result. It may block.
	Propose func(r *pb.InternalRaftRequest, done func(error))
	// Note is called with the ID of each alarm request, so that --quota-auto-disarm can recognize an alarm that the quota
	// has raised.
	Note func(proto.RequestID)
	// QuotaBytes is the backend quota. It is used only in a log message.
	QuotaBytes int64
	Log        zerolog.Logger

	raising atomic.Bool
}

// Raise proposes the alarm, unless an earlier proposal is still in flight. Once the quota is reached, every write calls
// Raise, and a proposal for each would fill the log. Raise blocks for as long as Propose does.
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
	a.Note(proto.RequestID(request.GetHeader().GetID())) // even a failed proposal may still raise the alarm
}
