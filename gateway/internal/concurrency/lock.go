package concurrency

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/lockqueue"
	"troupe/proto"
)

// Lock waits for a lock. Whoever has it under the same lease gets it again at once.
func (s *Service) Lock(ctx context.Context, r *proto.LockRequest) (*proto.LockResponse, error) {
	owner, err := s.run(ctx, lockqueue.Lock(r), len(r.Name))
	if err != nil {
		return nil, err
	}
	return &proto.LockResponse{Header: owner.Header, Key: owner.Leader.Key}, nil
}

// Unlock deletes a key, whoever asks: that is all etcd does.
func (s *Service) Unlock(ctx context.Context, r *proto.UnlockRequest) (*proto.UnlockResponse, error) {
	out := new(pb.DeleteRangeResponse)
	if err := decoded(out)(s.Handlers.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: r.Key})); err != nil {
		return nil, rpcerr.WithoutCode(err)
	}
	return &proto.UnlockResponse{Header: ownHeader(out.Header)}, nil
}

// ownHeader is a header as a message of ours.
func ownHeader(h *pb.ResponseHeader) *proto.ResponseHeader {
	return &proto.ResponseHeader{ClusterId: h.GetClusterId(), MemberId: h.GetMemberId(), Revision: h.GetRevision(),
		RaftTerm: h.GetRaftTerm()}
}
