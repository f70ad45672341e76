package growth

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

func outliveLeases(t *runner.Trial, seconds int) error { return grantAndExpire(t, 1000, seconds, 1) }

// expireLeases lets leases end together. Two are revoked at once only if their keys add up to less than the threshold.
func expireLeases(t *runner.Trial, keys int) error { return grantAndExpire(t, 10, 3, keys) }

func grantAndExpire(t *runner.Trial, leases, seconds, keys int) error {
	grant := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(i + 1), TTL: int64(seconds)})
		return err
	}
	if err := rpc.Parallel(t.Ctx, t.Server, manyClients, leases, grant); err != nil {
		return err
	}
	if err := runner.LoadKeys(t, leases*keys, item, nil, func(i int) int64 { return int64(i/keys + 1) }); err != nil {
		return err
	}
	for runner.CountKeys(t, item(0), itemsEnd, 0) != nil {
		if err := t.Sleep(500 * time.Millisecond); err != nil {
			return fmt.Errorf("the leases' keys stay: %w", err)
		}
	}
	return nil
}
