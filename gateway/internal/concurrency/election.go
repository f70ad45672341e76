package concurrency

import (
	"bytes"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/gateway/lockqueue"
	"troupe/proto"
)

// Campaign waits until the candidate is elected. A candidate whose lease stands already only changes its value.
func (s *Service) Campaign(ctx context.Context, r *proto.CampaignRequest) (*proto.CampaignResponse, error) {
	return s.run(ctx, lockqueue.Campaign(r), len(r.Name)+len(r.Value))
}

// Proclaim changes the leader's value. A leader that names no lease gets one, as etcd has it.
func (s *Service) Proclaim(ctx context.Context, r *proto.ProclaimRequest) (*proto.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, rpcerr.ErrLeaderMissing
	}
	leader := &proto.LeaderKey{Key: r.Leader.Key, Rev: r.Leader.Rev, Lease: r.Leader.Lease}
	granted := leader.Lease == 0
	if granted {
		var err error
		if leader.Lease, err = s.grant(ctx); err != nil {
			return nil, rpcerr.WithoutCode(err)
		}
	}
	out := new(pb.TxnResponse)
	if err := decoded(out)(s.Handlers.Txn(ctx, lockqueue.Proclaim(leader, r.Value))); err != nil {
		// The key may have moved to a granted lease, and revoking that would end the leadership.
		return nil, rpcerr.WithoutCode(err)
	}
	if !out.Succeeded {
		if granted {
			_ = s.revoke(ctx, leader.Lease) // it has no key, and expires by itself
		}
		return nil, rpcerr.WithoutCode(rpcerr.ErrElectionNotLeader)
	}
	return &proto.ProclaimResponse{Header: ownHeader(out.Header)}, nil
}

// Resign deletes the key of a leader or a candidate, if it is still there. A Campaign that waits then fails.
func (s *Service) Resign(ctx context.Context, r *proto.ResignRequest) (*proto.ResignResponse, error) {
	if r.Leader == nil {
		return nil, rpcerr.ErrLeaderMissing
	}
	out := new(pb.TxnResponse)
	if err := decoded(out)(s.Handlers.Txn(ctx, lockqueue.Resign(r.Leader))); err != nil {
		return nil, rpcerr.WithoutCode(err)
	}
	return &proto.ResignResponse{Header: ownHeader(out.Header)}, nil
}

// Leader returns the leader of an election.
func (s *Service) Leader(ctx context.Context, r *proto.LeaderRequest) (*wire.Response, error) {
	header, leader, err := s.firstInQueue(ctx, queueOf(r.Name))
	switch {
	case err != nil:
		return nil, rpcerr.WithoutCode(err)
	case leader == nil:
		return nil, rpcerr.ErrElectionNoLeader
	}
	return s.leaderResponse(ctx, header.GetRevision(), leader)
}

// firstInQueue returns the key that was created first, nil if there is none.
func (s *Service) firstInQueue(ctx context.Context, queue []byte) (*pb.ResponseHeader, *mvccpb.KeyValue, error) {
	out := new(pb.RangeResponse)
	err := decoded(out)(s.Handlers.Range(ctx, &pb.RangeRequest{Key: queue, RangeEnd: endOf(queue), Limit: 1,
		SortOrder: pb.RangeRequest_ASCEND, SortTarget: pb.RangeRequest_CREATE}))
	if err != nil || len(out.Kvs) == 0 {
		return out.Header, nil, err
	}
	return out.Header, out.Kvs[0], nil
}

// queueOf is the prefix of the keys of a queue, endOf the first key behind them.
func queueOf(name []byte) []byte { return slices.Concat(name, []byte{'/'}) }

func endOf(queue []byte) []byte { return slices.Concat(queue[:len(queue)-1], []byte{'/' + 1}) }

// fieldLeaderKV is the field of LeaderResponse behind its header.
const fieldLeaderKV = 2

// leaderResponse makes a LeaderResponse.
func (s *Service) leaderResponse(ctx context.Context, revision int64, leader *mvccpb.KeyValue) (*wire.Response, error) {
	body := protowire.AppendTag(nil, fieldLeaderKV, protowire.BytesType)
	body = protowire.AppendVarint(body, uint64(protobuf.Size(leader)))
	body, err := protobuf.MarshalOptions{}.MarshalAppend(body, leader)
	if err != nil {
		return nil, err
	}
	return s.Handlers.Respond(ctx, proto.Revision(revision), body)
}

// Observe sends the leader of an election, each of its values, and each leader after it.
func (s *Service) Observe(ctx context.Context, r *proto.LeaderRequest, send func(*wire.Response) error) error {
	o := &observer{service: s, ctx: guard.KeepUser(ctx), deliver: send, queue: queueOf(r.Name)}
	for {
		err := o.term()
		switch cause := context.Cause(ctx); {
		case cause != nil:
			return cause
		case err != nil:
			return rpcerr.WithoutCode(err)
		}
	}
}

// observer is one stream that observes an election.
type observer struct {
	service *Service
	ctx     context.Context
	deliver func(*wire.Response) error
	queue   []byte
	// sent is the modification revision of what was sent last. An interrupted watch makes it look at that again.
	sent int64
}

// term observes until there may be another leader.
func (o *observer) term() error {
	header, leader, err := o.service.firstInQueue(o.ctx, o.queue)
	revision := header.GetRevision()
	if err == nil && leader == nil {
		leader, err = o.first(revision + 1)
		revision = leader.GetModRevision()
	}
	if err != nil || leader == nil {
		return err
	}
	if err := o.send(revision, leader); err != nil {
		return err
	}
	return o.follow(&pb.WatchCreateRequest{Key: leader.Key, StartRevision: revision + 1},
		func(r *pb.WatchResponse) (more bool, err error) {
			for _, e := range r.Events {
				if e.Type == mvccpb.DELETE {
					return false, nil
				}
				if err := o.send(e.Kv.ModRevision, e.Kv); err != nil {
					return false, err
				}
			}
			return true, nil
		})
}

// first waits for the first key in an empty queue, from a revision on; nil when it may have been missed.
func (o *observer) first(from int64) (first *mvccpb.KeyValue, err error) {
	err = o.follow(&pb.WatchCreateRequest{Key: o.queue, RangeEnd: endOf(o.queue), StartRevision: from,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}},
		func(r *pb.WatchResponse) (more bool, err error) {
			first = r.Events[0].Kv
			return false, nil
		})
	return first, err
}

// follow is Service.follow with the events decoded.
func (o *observer) follow(r *pb.WatchCreateRequest, each func(*pb.WatchResponse) (more bool, err error)) error {
	return o.service.follow(o.ctx, func(frame *upstream.WatchFrame) (bool, error) {
		out := new(pb.WatchResponse)
		if err := protobuf.Unmarshal(bytes.Join(frame.Events, nil), out); err != nil {
			return false, err
		}
		return each(out)
	}, r)
}

// send reports a leader. The revision must be one at which it had that value; that of a watch response may be later.
func (o *observer) send(revision int64, leader *mvccpb.KeyValue) error {
	if leader.ModRevision == o.sent {
		return nil
	}
	out, err := o.service.leaderResponse(o.ctx, revision, leader)
	if err != nil {
		return err
	}
	o.sent = leader.ModRevision
	return o.deliver(out)
}
