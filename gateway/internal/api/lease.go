package api

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/inorder"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/wire"
	"troupe/gateway/serving"
	"troupe/proto"
)

// LeaseGrant grants a lease, choosing its id if the client did not. The time to live is apply's to check: a client
// hears of a raised alarm first.
func (s *Server) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*wire.Response, error) {
	for r.ID == 0 {
		r.ID = int64(uint64(s.cfg.Raft.NextRequestID()) & math.MaxInt64)
	}
	return s.write(ctx, &pb.InternalRaftRequest{LeaseGrant: r})
}

// LeaseRevoke revokes a lease and deletes its keys.
func (s *Server) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*wire.Response, error) {
	return s.write(ctx, &pb.InternalRaftRequest{LeaseRevoke: r})
}

// leaseKeepAlive renews leases, one response per request, in order. The loop has a goroutine of its own, because a
// blocked read ends only after the handler has returned.
func (s *Server) leaseKeepAlive(stream *stream) error {
	ended := make(chan error, 1)
	go func() { ended <- s.renewLoop(stream) }()
	select {
	case err := <-ended:
		return err
	case <-stream.ctx.Done():
		return context.Cause(stream.ctx)
	}
}

func (s *Server) renewLoop(stream *stream) (err error) {
	defer s.cfg.Recorder.Recover("LeaseKeepAlive", &err)
	defer stream.input.Release()
	renewals := inorder.New(&s.renewals, func(r *pb.LeaseKeepAliveResponse, held time.Duration) error {
		err := deduct(r, held)
		if err != nil && !serving.Follows(stream.ctx) {
			r, err = s.renew(stream.ctx, r.ID)
		}
		if err != nil {
			return err
		}
		return stream.send(r)
	}, stream.end)
	for err == nil {
		in := new(pb.LeaseKeepAliveRequest)
		if err = stream.receive(in); err == nil {
			err = renewals.Do(func() (*pb.LeaseKeepAliveResponse, error) { return s.renew(stream.ctx, in.ID) })
		}
	}
	if errors.Is(err, io.EOF) {
		return renewals.Wait()
	}
	return err
}

// heldFree is for how long a renewal's response may wait for earlier ones and stay as it is, as on a slow network.
const heldFree = 500 * time.Millisecond

// deduct takes the time for which a response has waited from its TTL, which clients count from when it arrives. If
// nothing is left, the lease may have ended or been renewed again. It must then be renewed anew: by clientv3 on a
// new stream, and by the member for any other client.
func deduct(r *pb.LeaseKeepAliveResponse, held time.Duration) error {
	if r.TTL <= 0 || held <= heldFree {
		return nil
	}
	if r.TTL -= int64(math.Ceil(held.Seconds())); r.TTL <= 0 {
		return rpcerr.ErrTryElsewhere
	}
	return nil
}

// spareLeases returns the error with which a stream ends. clientv3 requires a leader for every keepalive stream, and on
// ErrNoLeader gives up the leases whose own context does. They get an error that it retries, until etcd would end the
// stream too.
func (s *Server) spareLeases(ctx context.Context, api string, err error) error {
	state := s.cfg.State
	if api == apiKeepAlive && errors.Is(err, rpcerr.ErrNoLeader) && wantsLeader(ctx) && state.Ready() &&
		!state.LeaderLost() && serving.Follows(ctx) {
		return rpcerr.ErrTryElsewhere
	}
	return err
}

func (s *Server) renew(ctx context.Context, id int64) (_ *pb.LeaseKeepAliveResponse, err error) {
	defer s.cfg.Recorder.Recover("LeaseKeepAlive", &err)
	// The header comes first: its revision must not be later than the renewal.
	h := s.pbHeader(s.cfg.Store.State().Revision)
	ttl, err := s.cfg.Guard.Renew(ctx, proto.LeaseID(id))
	if err != nil {
		if !errors.Is(rpcerr.Status(err), rpctypes.ErrGRPCLeaseNotFound) {
			return nil, err
		}
		ttl = 0 // an unknown lease is a response, not an error, and the stream goes on
	}
	return &pb.LeaseKeepAliveResponse{Header: h, ID: id, TTL: ttl}, nil
}

// leaseTimeToLive tells how long a lease has still to live, and its keys. An unknown lease is TTL -1.
func (s *Server) leaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (any, error) {
	id := proto.LeaseID(r.ID)
	remaining, granted, ok, err := s.cfg.Guard.Remaining(ctx, id)
	if err == nil && ok && r.Keys {
		err = s.cfg.Linearize(ctx) // the time is the leader's, but the keys come from this member, which may be behind
	}
	if err != nil && !errors.Is(rpcerr.Status(err), rpctypes.ErrGRPCLeaseNotFound) {
		return nil, err
	}
	if !ok || err != nil {
		return &pb.LeaseTimeToLiveResponse{Header: s.pbHeader(s.cfg.Store.State().Revision), ID: r.ID, TTL: -1}, nil
	}
	read := func() (*proto.Result, error) {
		// The header comes first: a client that reads on from its revision must not miss keys attached meanwhile.
		revision := s.cfg.Store.State().Revision
		var keys [][]byte
		if r.Keys {
			if keys, err = s.cfg.Guard.LeaseKeys(ctx, id); err != nil {
				return nil, err
			}
		}
		body, err := protobuf.Marshal(&pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: remaining, GrantedTTL: granted, Keys: keys})
		return &proto.Result{Revision: revision, Body: proto.Body{Pieces: [][]byte{body}}}, err
	}
	if !r.Keys {
		return s.readWhole(ctx, read)
	}
	return s.readWhole(ctx, func() (*proto.Result, error) { return s.cfg.Guard.ReadLease(ctx, id, read) })
}

// leaseLeases lists the leases this member knows, those that end first at the front as far as it can tell.
func (s *Server) leaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	ids, err := s.cfg.Guard.ListLeases(ctx)
	if err != nil {
		return nil, err
	}
	out := &pb.LeaseLeasesResponse{Header: s.pbHeader(s.cfg.Store.State().Revision),
		Leases: make([]*pb.LeaseStatus, len(ids))}
	for i, id := range ids {
		out.Leases[i] = &pb.LeaseStatus{ID: int64(id)}
	}
	return out, nil
}
