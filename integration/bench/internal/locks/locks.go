// Package locks measures the Lock service.
package locks

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

const (
	// Each row takes the lock turns times.
	turns    = 2000
	leaseTTL = 600
)

// clientCounts has the number of clients of each row.
var clientCounts = []int{1, 10, 100}

func rateKey(clients int) string { return fmt.Sprint("rate-", clients) }

// Scenario measures how often a lock changes hands in a cluster of three.
func Scenario() runner.Scenario {
	s := runner.Scenario{Name: "contended-lock", Title: "clients of three members take turns at one lock", Play: play}
	for _, clients := range clientCounts {
		key := rateKey(clients)
		s.Headlines = append(s.Headlines, key)
		s.Figures = append(s.Figures, report.Figure{
			Key: key, Title: fmt.Sprintf("turns per second, clients: %d", clients), Better: report.Higher,
			Target: report.Target{Text: "at least etcd's", NeedsEtcd: true,
				Met: func(troupe, etcd report.Values) bool { return troupe[key] >= etcd[key] }},
		})
	}
	return s
}

func play(t *runner.Trial) error {
	t.Server.Close() // only its kind and directory are needed
	options := harness.Options{Dir: filepath.Join(filepath.Dir(t.Server.Dir), "member")}
	cluster, err := runner.StartCluster(options, clustertest.Of(3, t.Server.Kind)...)
	if err != nil {
		return err
	}
	defer cluster.Close()
	conns, _, err := cluster.Connect(t.Ctx)
	if err != nil {
		return err
	}
	defer conns.Close()
	for _, clients := range clientCounts {
		rate, err := takeTurns(t.Ctx, conns, clients, t.Count(turns/clients, 2))
		if err != nil {
			return err
		}
		t.Set(rateKey(clients), rate)
	}
	return nil
}

// takeTurns lets each client lock and unlock so many times, and returns the turns per second.
func takeTurns(ctx context.Context, conns rpc.Connections, clients, each int) (float64, error) {
	leases := make([]int64, clients)
	for i := range leases {
		lease, err := pb.NewLeaseClient(conns.At(i)).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
		if err != nil {
			return 0, err
		}
		leases[i] = lease.ID
	}
	var lastRevision atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	begin := time.Now()
	for i, lease := range leases {
		group.Go(func() error {
			for range each {
				if err := takeTurn(ctx, conns.At(i), lease, &lastRevision); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := group.Wait()
	return float64(clients*each) / time.Since(begin).Seconds(), err
}

// takeTurn fails unless its revision is above the last owner's.
func takeTurn(ctx context.Context, conn *grpc.ClientConn, lease int64, lastRevision *atomic.Int64) error {
	held := new(proto.LockResponse)
	request := &proto.LockRequest{Name: []byte("lock"), Lease: lease}
	if err := conn.Invoke(ctx, "/v3lockpb.Lock/Lock", request, held); err != nil {
		return err
	}
	if revision := held.GetHeader().GetRevision(); lastRevision.Swap(revision) >= revision {
		return errors.New("the lock's revision has not risen since its last owner")
	}
	return conn.Invoke(ctx, "/v3lockpb.Lock/Unlock", &proto.UnlockRequest{Key: held.Key}, new(proto.UnlockResponse))
}
