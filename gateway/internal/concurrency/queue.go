package concurrency

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/watchactor"
)

// place is a place in a queue.
type place struct {
	name, key []byte
	lease     proto.LeaseID
	// granted says that the lease was granted for this place; nobody else knows it.
	granted bool
	// created is the creation revision of the key: the order in the queue.
	created int64
	// found is the value of a key that was there already, nil if there was none.
	found *mvccpb.KeyValue
	// held says that such a key was first in the queue already: an earlier call got the turn, and it is not this one's to
	// lose.
	held bool
	// changed says that this call has replaced the value of such a key.
	changed bool
	// header is that of the transaction that took the place or found it taken.
	header *pb.ResponseHeader
}

// takePlace puts a key with a value into the queue of a name, unless the lease has one there. The transaction is not
// given up with the call: what it did must be known, to be undone.
func (s *Service) takePlace(ctx context.Context, name []byte, lease int64, value []byte) (*place, error) {
	p := &place{name: name, lease: proto.LeaseID(lease)}
	if lease == 0 {
		id, err := s.grantForPlace(ctx)
		if err != nil {
			return nil, err
		}
		p.lease, p.granted = id, true
	}
	p.key = strconv.AppendInt(queueOf(name), int64(p.lease), 16)
	out := new(pb.TxnResponse)
	lasting := telemetry.CallOf(ctx).Outlive()
	err := decoded(out)(s.Handlers.Txn(lasting, &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(p.key, 0)},
		Success: []*pb.RequestOp{putOp(p.key, value, p.lease)},
		Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: p.key})},
	}))
	if err == nil && !out.Succeeded {
		p.found = out.Responses[0].GetResponseRange().Kvs[0]
		p.created = p.found.CreateRevision
		_, ahead, err := s.lookAhead(lasting, p, true)
		// After a failed look the caller may still hold the lock, and withdraw would delete its key as root.
		p.held = err != nil && !errors.Is(err, errPlaceLost) || err == nil && len(ahead) == 0
	}
	telemetry.CallOf(ctx).Join(lasting)
	if err != nil {
		if p.granted {
			s.revoke(ctx, p.lease)
		}
		return nil, err
	}
	p.header = out.Header
	if p.found == nil {
		p.created = out.Header.GetRevision()
	}
	return p, nil
}

// grantForPlace grants a lease for a client that brought none. Nobody will renew it.
func (s *Service) grantForPlace(ctx context.Context) (proto.LeaseID, error) {
	out := new(pb.LeaseGrantResponse)
	err := decoded(out)(s.Handlers.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(placeLeaseTTL / time.Second)}))
	return proto.LeaseID(out.ID), err
}

// revoke ends a lease that was granted here. If that fails, time ends it.
func (s *Service) revoke(ctx context.Context, lease proto.LeaseID) (revoked bool) {
	err := decoded(new(pb.LeaseRevokeResponse))(s.Handlers.LeaseRevoke(context.WithoutCancel(ctx),
		&pb.LeaseRevokeRequest{ID: int64(lease)}))
	s.noteLeft(err)
	return err == nil
}

// abandon cleans up after a Lock or Campaign that failed after its first write, and returns the error for the client.
// A refusal promises that the keys are as before the call. If they are not, it becomes a timeout: outcome unknown.
func (s *Service) abandon(ctx context.Context, p *place, err, expired error) error {
	switch {
	case errors.Is(err, errPlaceLost):
		s.leaveQueue(ctx, p)
		return expired
	case !rpcerr.IsRefusal(err):
		s.leaveQueue(ctx, p)
	case p.changed, p.found == nil && !s.leaveQueue(ctx, p):
		return raftactor.ErrTimeout
	}
	return err
}

// leaveQueue gives a place up: it was not reached, and nobody must wait for it. The client may be gone already, which
// is why its context does not count. If it fails, the end of the lease does it. What an earlier call holds stays:
// whoever asks for it again, and leaves, must not take it from whoever relies on it.
func (s *Service) leaveQueue(ctx context.Context, p *place) (left bool) {
	if p.held {
		return false
	}
	if p.granted && s.revoke(ctx, p.lease) {
		return true
	}
	err := s.Guard.Withdraw(context.WithoutCancel(ctx), p.key, p.created)
	s.noteLeft(err)
	return err == nil
}

func (s *Service) noteLeft(err error) {
	if err != nil {
		s.Log.Debug().Err(err).Msg("a place in the line of a lock could not be given up; it ends with its lease")
	}
}

// errPlaceLost says that the key of a place is gone: its lease has ended, or somebody has deleted it.
var errPlaceLost = errors.New("gateway: the place in the queue is lost")

// awaitTurn waits until nobody is ahead and returns the header of the look that saw it. It fails with errPlaceLost as
// soon as the own key is gone, with why the call has ended, and with ErrDraining.
//
// The first look need not ask the quorum: this member has applied the transaction that took the place, and nobody can
// get ahead of it any more. Later ones do, so that no turn is announced to a client whose lease has ended while this
// member was cut off.
func (s *Service) awaitTurn(ctx context.Context, p *place) (*pb.ResponseHeader, error) {
	header, ahead, err := s.lookAhead(ctx, p, true)
	if err != nil || len(ahead) == 0 {
		return header, err
	}
	waiting, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(s.Lifetime, func() { end(rpcerr.ErrDraining) })()
	defer s.EndWhenBehind(ctx, func(error) { end(raftactor.ErrTimeout) })()
	for len(ahead) > 0 {
		err := s.awaitDeletion(waiting, header.GetRevision(), ahead, p.key)
		telemetry.CallOf(ctx).Rest()
		if err != nil {
			return nil, err
		}
		if header, ahead, err = s.lookAhead(ctx, p, false); err != nil {
			return nil, err
		}
	}
	return header, nil
}

// lookAhead looks at one revision whether the own key is still there, else it fails with errPlaceLost, and which one is
// just ahead, if any.
func (s *Service) lookAhead(ctx context.Context, p *place, serializable bool) (
	header *pb.ResponseHeader, ahead []byte, err error) {
	queue := queueOf(p.name)
	out := new(pb.TxnResponse)
	err = decoded(out)(s.Handlers.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
		rangeOp(&pb.RangeRequest{Key: p.key, KeysOnly: true, Serializable: serializable}),
		rangeOp(&pb.RangeRequest{Key: queue, RangeEnd: endOf(queue), MaxCreateRevision: p.created - 1, Limit: 1,
			SortOrder: pb.RangeRequest_DESCEND, SortTarget: pb.RangeRequest_CREATE, KeysOnly: true,
			Serializable: serializable}),
	}}))
	if err != nil {
		return nil, nil, err
	}
	own, others := out.Responses[0].GetResponseRange().Kvs, out.Responses[1].GetResponseRange().Kvs
	if len(own) == 0 || own[0].CreateRevision != p.created {
		return nil, nil, errPlaceLost
	}
	if len(others) > 0 {
		ahead = others[0].Key
	}
	return out.Header, ahead, nil
}

// awaitDeletion waits until one of the keys has been deleted after a revision, or may have been.
func (s *Service) awaitDeletion(ctx context.Context, revision int64, keys ...[]byte) error {
	var watches []*pb.WatchCreateRequest
	for _, key := range keys {
		watches = append(watches, &pb.WatchCreateRequest{Key: key, StartRevision: revision + 1,
			Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}})
	}
	return s.follow(ctx, func(*upstream.WatchFrame) (bool, error) { return false, nil }, watches...)
}

// follow gives the frames with events of some watches to a function until it wants no more or fails, or the watches are
// interrupted (a compaction has passed them, the watch actor has started afresh): both give nil, and the caller looks
// for itself what is true now. It fails with the cause of the context's end, and when a watch is refused.
func (s *Service) follow(ctx context.Context, each func(*upstream.WatchFrame) (more bool, err error),
	requests ...*pb.WatchCreateRequest) error {
	watches, err := s.Guard.OpenWatch(ctx)
	if err != nil {
		return err
	}
	defer watches.Close()
	for _, r := range requests {
		r := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
		if err := watches.Request(ctx, r); err != nil {
			return uninterrupted(err)
		}
	}
	for {
		frame, err := watches.Next(ctx)
		switch {
		case err != nil:
			return uninterrupted(err)
		case frame.Canceled && frame.CompactRevision == 0:
			return rpcerr.FromCancelReason(frame.CancelReason)
		case frame.Canceled:
			return nil
		case len(frame.Events) == 0:
			continue
		}
		if more, err := each(&frame); err != nil || !more {
			return err
		}
	}
}

// uninterrupted drops an error after which a watch may be opened again at once.
func uninterrupted(err error) error {
	if errors.Is(rpcerr.Status(err), rpcerr.Status(watchactor.ErrRestarted)) {
		return nil
	}
	return err
}

// queueOf is the prefix of the keys of a queue, endOf the first key behind them.
func queueOf(name []byte) []byte { return slices.Concat(name, []byte{'/'}) }

func endOf(queue []byte) []byte { return slices.Concat(queue[:len(queue)-1], []byte{'/' + 1}) }

func createdAt(key []byte, revision int64) *pb.Compare {
	return &pb.Compare{Key: key, Target: pb.Compare_CREATE, Result: pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: revision}}
}

func putOp(key, value []byte, lease proto.LeaseID) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: key, Value: value, Lease: int64(lease)}}}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}
