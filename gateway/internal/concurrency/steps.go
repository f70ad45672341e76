package concurrency

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/lockqueue"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

const (
	// cleanupBytesMax limits the total memory of the cleanups that keep running after their handlers have returned. A
	// cleanup deletes the key, or revokes the lease, of a failed Lock or Campaign call. Each cleanup counts as
	// cleanupBytes, for its goroutine and context, plus nameCopies times the size of the request's name and value.
	cleanupBytesMax = 16 << 20
	cleanupBytes    = 16 << 10
	nameCopies      = 12
)

// run executes the steps of a Lock or Campaign call until the response is known, and starts any cleanup that must
// follow. size is the total length of the request's name and value.
func (s *Service) run(ctx context.Context, call *lockqueue.Call, size int) (*proto.CampaignResponse, error) {
	ctx = guard.KeepUser(ctx)
	step := call.Next(lockqueue.Result{})
	for step.Action != lockqueue.Respond {
		result := s.execute(ctx, step)
		result.Left = context.Cause(ctx)
		step = call.Next(result)
	}
	if next := call.Next(lockqueue.Result{}); next.Action != lockqueue.Done {
		s.detach(ctx, call, next, int64(cleanupBytes+nameCopies*size))
	}
	return step.Owner, rpcerr.WithoutCode(step.Err)
}

// detach runs the remaining cleanup steps of a failed Lock or Campaign call, which delete its key or revoke its lease.
// It runs them in the background, so that the response need not wait for them. If the background cleanups would exceed
// cleanupBytesMax, it runs the steps synchronously instead.
func (s *Service) detach(ctx context.Context, call *lockqueue.Call, step lockqueue.Step, cost int64) {
	ctx = context.WithoutCancel(ctx)
	if s.cleanupBytes.Add(cost) > cleanupBytesMax {
		s.cleanupBytes.Add(-cost)
		s.cleanUp(ctx, call, step)
		return
	}
	go func() {
		defer s.cleanupBytes.Add(-cost)
		s.cleanUp(ctx, call, step)
	}()
}

// cleanUp executes the steps of a call that remain after its response. It gives up if the member stops while it waits
// for a step.
func (s *Service) cleanUp(ctx context.Context, call *lockqueue.Call, step lockqueue.Step) {
	for step.Action != lockqueue.Done {
		if step.Delay > 0 {
			select {
			case <-time.After(step.Delay):
			case <-s.Lifetime.Done():
				return
			}
		}
		step = call.Next(s.execute(ctx, step))
	}
}

func (s *Service) execute(ctx context.Context, step lockqueue.Step) (r lockqueue.Result) {
	r.Txn = new(pb.TxnResponse)
	switch step.Action {
	case lockqueue.Grant:
		r.Err = telemetry.CallOf(ctx).AwaitOutcome(func(ctx context.Context) (err error) {
			r.Lease, err = s.grant(ctx)
			return err
		})
	case lockqueue.Write:
		r.Err = telemetry.CallOf(ctx).AwaitOutcome(func(ctx context.Context) error {
			return decoded(r.Txn)(s.Handlers.Txn(ctx, step.Txn))
		})
	case lockqueue.Read:
		r.Err = decoded(r.Txn)(s.Handlers.Txn(ctx, step.Txn))
	case lockqueue.Watch:
		r.Err = s.awaitEvent(ctx, step.Watches)
	case lockqueue.FindLease:
		r.Err = s.findLease(ctx, step.Lease)
	case lockqueue.Withdraw:
		r.Txn, r.Err = s.Guard.Withdraw(context.WithoutCancel(ctx), step.Txn, step.Key, step.Permitted)
		s.noteCleanup(r.Err)
	case lockqueue.Revoke:
		r.Err = s.revoke(ctx, step.Lease)
	}
	return r
}

// grant grants a lease for a request that has none. Nobody will renew that lease.
func (s *Service) grant(ctx context.Context) (int64, error) {
	out := new(pb.LeaseGrantResponse)
	err := decoded(out)(s.Handlers.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(placeLeaseTTL / time.Second)}))
	return out.ID, err
}

func (s *Service) findLease(ctx context.Context, lease int64) error {
	_, _, exists, err := s.Guard.Remaining(ctx, proto.LeaseID(lease))
	if err == nil && !exists || errors.Is(rpcerr.Status(err), rpctypes.ErrGRPCLeaseNotFound) {
		return storeactor.ErrLeaseNotFound
	}
	return err
}

// revoke revokes a lease that grant has created. It does so even if the caller's context has ended.
func (s *Service) revoke(ctx context.Context, lease int64) error {
	err := decoded(new(pb.LeaseRevokeResponse))(s.Handlers.LeaseRevoke(context.WithoutCancel(ctx),
		&pb.LeaseRevokeRequest{ID: lease}))
	s.noteCleanup(err)
	return err
}

func (s *Service) noteCleanup(err error) {
	if err != nil {
		s.Log.Debug().Err(err).Msg("an attempt to clean up after a failed Lock or Election call has failed")
	}
}

// awaitEvent waits until one of the watches has an event, or may have missed one. It fails if the call ends, a watch is
// rejected, or the member stops. It also fails if the member falls behind and gives up the call (see
// Service.EndWhenBehind).
func (s *Service) awaitEvent(ctx context.Context, watches []*pb.WatchCreateRequest) error {
	defer telemetry.CallOf(ctx).Rest()
	waiting, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(s.Lifetime, func() { end(rpcerr.ErrDraining) })()
	defer s.EndWhenBehind(ctx, func(error) { end(raftactor.ErrTimeout) })()
	return s.follow(waiting, func(*upstream.WatchFrame) (bool, error) { return false, nil }, watches...)
}
