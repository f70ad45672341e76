package endpointcmd

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/cli"
)

type hashAnswer struct {
	Endpoint string
	HashKV   *pb.HashKVResponse
}

func (s *survey) hash(ctx context.Context, _ []string) error {
	return s.report(ctx, []string{"ENDPOINT", "HASH", "HASH REVISION"},
		func(ctx context.Context, c pb.MaintenanceClient, endpoint string) (answer, error) {
			r, err := c.HashKV(ctx, &pb.HashKVRequest{Revision: s.revision})
			return hashAnswer{endpoint, r}, err
		})
}

func (a hashAnswer) row() []string {
	return []string{a.Endpoint, fmt.Sprint(a.HashKV.Hash), fmt.Sprint(a.HashKV.HashRevision)}
}

func (a hashAnswer) fields(f cli.Fields) {
	f.Header(a.HashKV.Header)
	f.Quoted("Endpoint", a.Endpoint)
	f.Uint("Hash", uint64(a.HashKV.Hash))
	f.Int("HashRevision", a.HashKV.HashRevision)
}
