package endpointcmd

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/cli"
)

type hashResponse struct {
	Endpoint string
	HashKV   *pb.HashKVResponse
}

func (s *survey) hash(ctx context.Context, _ []string) error {
	return s.report(ctx, []string{"ENDPOINT", "HASH", "HASH REVISION"},
		func(ctx context.Context, c pb.MaintenanceClient, endpoint string) (endpointResponse, error) {
			r, err := c.HashKV(ctx, &pb.HashKVRequest{Revision: s.revision})
			return hashResponse{endpoint, r}, err
		})
}

func (a hashResponse) row() []string {
	return []string{a.Endpoint, fmt.Sprint(a.HashKV.Hash), fmt.Sprint(a.HashKV.HashRevision)}
}

func (a hashResponse) fields(f cli.Fields) {
	f.Header(a.HashKV.Header)
	f.Quoted("Endpoint", a.Endpoint)
	f.Uint("Hash", uint64(a.HashKV.Hash))
	f.Int("HashRevision", a.HashKV.HashRevision)
}
