package api

import (
	"context"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// revisionTimes implements the Times service (proto/times.proto). Any user may call it, because the header of every
// response reveals the revision anyway. The response can reach 80 kB, so it is charged to the memory pool like the
// response to a Range.
func (s *Server) revisionTimes(ctx context.Context, _ *proto.RevisionTimesRequest) (*wire.Response, error) {
	if _, err := s.cfg.Guard.State(ctx, "Times.Revisions"); err != nil {
		return nil, err
	}
	out, err := s.readGrowing(ctx, true, func(context.Context) (*proto.Result, error) {
		times := &proto.RevisionTimesResponse{ClusterId: uint64(s.cfg.Cluster)}
		if s.cfg.RevisionTimes != nil {
			times.Notes = s.cfg.RevisionTimes()
		}
		encoded, err := protobuf.Marshal(times)
		return &proto.Result{Body: proto.Body{Pieces: [][]byte{encoded}}}, err
	})
	if err != nil {
		return nil, err
	}
	out.Prefix = []byte{} // this response has no etcd ResponseHeader
	return out, nil
}
