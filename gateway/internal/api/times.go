package api

import (
	"context"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// revisionTimes serves proto/times.proto. Any user may ask, since every response's header shows the revision too.
// The response can have 80 kB, so it is charged to the memory pool like that of a range.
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
	out.Prefix = []byte{} // the message lacks etcd's header
	return out, nil
}
