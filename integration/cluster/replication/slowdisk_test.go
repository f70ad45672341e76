//go:build slow

package replication

import (
	"context"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The followers commit without the leader, so under writes it always has entries that it has not applied.
func TestSlowDisk_ALaggingLeaderRenewsLeasesForItsFollowers(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{SlowDisks: true, Args: []string{"--election-timeout=10000"}})
	leader, ctx := c.Leader(t), harness.Context(t, clustertest.Timeout)
	follower := c.Others(leader)[0]
	lease, err := follower.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
	check(t, err)
	renewals, err := follower.API.LeaseKeepAlive(ctx)
	check(t, err)

	leader.SetSyncDelay(1500 * time.Millisecond)
	put(t, follower.API, "k", "v")
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ticks := time.Tick(20 * time.Millisecond); writing.Err() == nil; <-ticks {
			if _, err := follower.API.Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
				t.Errorf("put: %v", err)
				return
			}
		}
	})
	for range 2 {
		check(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID}))
		if r, err := renewals.Recv(); err != nil || r.TTL != 600 {
			t.Fatalf("renewal: %v, %v", r, err)
		}
	}
}
