package workloads

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	keepAliveStreams  = 100
	keepAliveRenewals = 2000 // on each stream
	keepAliveTTL      = 600
)

func keepAlivesScenario() runner.Scenario {
	return runner.Scenario{
		Name: "keepalive-streams", Title: "lease keep-alives on 100 lasting streams",
		Headlines: []string{"rate", "cpu"},
		Figures: []report.Figure{
			{Key: "rate", Title: "renewals per second", Better: report.Higher},
			{Key: "cpu", Title: "server CPU per renewal, us", Digits: 1},
		},
		Play: playKeepAlives,
	}
}

func playKeepAlives(t *runner.Trial) error {
	conns, err := rpc.Dial(t.Server, rpc.LoadConnections)
	if err != nil {
		return err
	}
	defer conns.Close()
	leases := make([]int64, keepAliveStreams)
	for i := range leases {
		lease, err := pb.NewLeaseClient(conns.At(i)).LeaseGrant(t.Ctx, &pb.LeaseGrantRequest{TTL: keepAliveTTL})
		if err != nil {
			return err
		}
		leases[i] = lease.ID
	}
	defer t.Profile("load")()
	renewals := t.Count(keepAliveRenewals, 10)
	total := float64(renewals * len(leases))
	group, ctx := errgroup.WithContext(t.Ctx)
	cpu := t.StartCPU()
	begin := time.Now()
	for i, lease := range leases {
		group.Go(func() error { return renew(ctx, pb.NewLeaseClient(conns.At(i)), lease, renewals) })
	}
	err = group.Wait()
	t.Set("rate", total/time.Since(begin).Seconds())
	used, errCPU := cpu()
	t.Set("cpu", float64(used.Microseconds())/total)
	return errors.Join(err, errCPU)
}

// renew renews a lease on one stream, and waits for each response.
func renew(ctx context.Context, client pb.LeaseClient, lease int64, times int) error {
	stream, err := client.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	for range times {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}); err != nil {
			return err
		}
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.ID != lease || response.TTL <= 0 {
			return fmt.Errorf("lease %x was not renewed: %v", lease, response)
		}
	}
	return nil
}
