//go:build slow

package clustercalls

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// One at a time, these renewals would take half an hour, and no confirmation arrives within half an election timeout.
func TestLease_ThousandsOfRenewalsOnOneStreamAtALongRoundTrip(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "an etcd follower forwards one renewal of a stream at a time")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Delay: 275 * time.Millisecond})
	leader := c.Leader(t)
	const unknown = 1
	ttls := map[int64]int64{grant(t, leader, 600): 600, grant(t, leader, 700): 700, unknown: 0}
	var ids []int64
	for range 1000 {
		for id := range ttls {
			ids = append(ids, id)
		}
	}
	for _, m := range []*clustertest.Member{leader, c.Others(leader)[0]} {
		clustertest.Retry(t, fmt.Sprint("renewals at ", m), func(context.Context) error {
			ctx, cancel := context.WithCancel(within(t))
			defer cancel()
			began := time.Now()
			stream, err := m.API.LeaseKeepAlive(ctx)
			if err != nil {
				return err
			}
			go func() {
				for _, id := range ids {
					_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv reports why a stream has ended
				}
				_ = stream.CloseSend()
			}()
			for i, id := range ids {
				r, err := stream.Recv()
				if err != nil {
					return err
				}
				deducted := ttls[id] - r.GetTTL() // the seconds for which the response has waited for earlier ones
				if r.GetID() != id || deducted < 0 || deducted > int64(time.Since(began)/time.Second)+1 {
					t.Fatalf("response %d is %v, want lease %d with TTL %d", i, r, id, ttls[id])
				}
			}
			return nil
		})
	}
}
