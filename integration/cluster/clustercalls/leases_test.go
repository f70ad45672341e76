//go:build slow

package clustercalls

import (
	"context"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

func timeToLive(t *testing.T, m *clustertest.Member, id int64) *pb.LeaseTimeToLiveResponse {
	t.Helper()
	r, err := m.API.LeaseTimeToLive(within(t), &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	must(t, err)
	return r
}

func wantRenewal(t *testing.T, m *clustertest.Member, id, want int64) {
	t.Helper()
	if ttl, err := renew(within(t), m, id); err != nil || ttl != want {
		t.Fatalf("renewal on %s: TTL %d, %v; want %d", m, ttl, err, want)
	}
}

// etcd-io/etcd#15247: a leader that wakes up deposed must not revoke the leases that its successor has renewed.
func TestFrozenLeaderLosesNoLease(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const ttl = 6
	c := clustertest.Start(t, clustertest.Options{})
	old := c.Leader(t)
	followers := c.Others(old)
	ctx, cancel := context.WithCancel(t.Context())
	var keepers sync.WaitGroup
	defer keepers.Wait()
	defer cancel()
	kept := make([]int64, 50)
	for i := range kept {
		m := followers[i%len(followers)]
		kept[i] = grant(t, m, ttl)
		keepers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
				if got, err := renew(ctx, m, kept[i]); err == nil && got != ttl {
					t.Errorf("renewal on %s: TTL %d", m, got)
					return
				}
			}
		})
	}
	revoked := grant(t, old, 600)
	wantRenewal(t, old, revoked, 600)

	old.Freeze(t)
	leader := c.Leader(t)
	granted := grant(t, leader, 600)
	_, err := leader.API.LeaseRevoke(within(t), &pb.LeaseRevokeRequest{ID: revoked})
	must(t, err)
	// These wait in the socket of the old leader, whose own table is wrong about both leases.
	var queued sync.WaitGroup
	for id, want := range map[int64]int64{revoked: 0, granted: 600} {
		queued.Go(func() {
			if got, err := renew(within(t), old, id); err != nil || got != want {
				t.Errorf("renewal on the old leader: TTL %d, %v; want %d", got, err, want)
			}
		})
	}
	// Once this lease has expired, so have all kept ones by the old leader's clock.
	put(t, leader, "abandoned/key", grant(t, leader, ttl))
	waitKeys(t, leader, "abandoned/", 0)
	old.Thaw()
	queued.Wait()
	put(t, old, "after", 0)
	for _, id := range kept {
		wantRenewal(t, old, id, ttl)
	}
}

// etcd-io/etcd#9888: a lease must end also if the leader keeps changing. A leader writes its first checkpoint after
// five minutes, so the test stores one in each database itself.
func TestCheckpointSurvivesLeaderChangesAndRestarts(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const ttl, checkpoint, electionSeconds = 6000, 3000, 1
	c := clustertest.Start(t, clustertest.Options{Args: []string{"--feature-gates=LeaseCheckpoint=true"}})
	id := grant(t, c.Leader(t), ttl)
	record, err := protobuf.Marshal(&proto.LeaseRecord{Id: id, Ttl: ttl, RemainingTtl: checkpoint})
	must(t, err)
	c.Converge(t)
	for _, m := range c.Members {
		m.Terminate(t)
		rewrite(t, m, "lease", func([]byte) []byte { return record })
	}
	c.Start(t)
	for i := range 5 {
		c.MoveLeader(t, c.Members[i%len(c.Members)])
		for _, m := range c.Members {
			if left := timeToLive(t, m, id).TTL; left <= 0 || left > checkpoint+electionSeconds {
				t.Fatalf("%d s left on %s after %d transfers, with a checkpoint of %d s", left, m, i+1, checkpoint)
			}
		}
	}
	// An acknowledged renewal has cleared the checkpoint durably.
	wantRenewal(t, c.Members[0], id, ttl)
	for _, m := range c.Members {
		m.Kill(t)
	}
	c.Start(t)
	if left := timeToLive(t, c.Members[0], id).TTL; left <= checkpoint+electionSeconds {
		t.Errorf("%d s left after a renewal to %d s and a crash", left, ttl)
	}
}
