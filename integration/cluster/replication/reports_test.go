//go:build slow

package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func isCompacted(err error) bool { return errors.Is(err, rpctypes.ErrGRPCCompacted) }

// etcd-io/etcd#19179: a deletion at the compacted revision survives a crash in the middle of the compaction.
func TestACrashDuringCompactionKeepsMembersEqual(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{
		Args: []string{"--compaction-batch-limit=2", "--compaction-sleep-interval=20ms"}})
	for round, m := range c.Members {
		for i := range 30 {
			put(t, m.API, fmt.Sprint("k", i%10), "v")
		}
		var deleted int64
		clustertest.Retry(t, "delete", func(ctx context.Context) error {
			r, err := m.API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("k0")})
			deleted = r.GetHeader().GetRevision()
			return err
		})
		c.Converge(t)
		compact(t, m, deleted)
		time.Sleep(time.Duration(round) * 60 * time.Millisecond) // picks the moment of the crash
		m.Kill(t)
		m.Start(t)
		r, err := watchAll(t, m, deleted).Recv()
		if err != nil || len(r.Events) != 1 || r.Events[0].Type != mvccpb.Event_DELETE {
			t.Fatalf("watch from %d: %v, %v", deleted, r, err)
		}
		put(t, m.API, "after", "v")
		c.Converge(t)
	}
}

// calm makes elections that the test does not cause unlikely, even on an overloaded machine.
var calm = []string{"--election-timeout=5000"}

// etcd-io/etcd#9222: writes and renewals go on while the leader defragments.
func TestDefragmentingTheLeaderStopsNobody(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{Args: calm})
	leader := c.Leader(t)
	follower, ctx := c.Others(leader)[0], harness.Context(t, 2*clustertest.Timeout)
	for i := range 60 {
		put(t, leader.API, fmt.Sprint("big", i), strings.Repeat("x", 256<<10))
	}
	lease, err := follower.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 30})
	check(t, err)
	renewals, err := follower.API.LeaseKeepAlive(ctx)
	check(t, err)
	term := leader.Status(t).RaftTerm
	defragmenting := func() bool { return leader.Metric(t, "etcd_disk_defrag_inflight") == 1 }
	for served := false; !served; { // until a put and a renewal fall wholly inside one defragmentation
		done := make(chan error, 1)
		go func() {
			_, err := leader.API.Defragment(ctx, &pb.DefragmentRequest{})
			done <- err
		}()
		for len(done) == 0 {
			began := defragmenting()
			_, err := leader.API.Put(ctx, &pb.PutRequest{Key: []byte("k"), Lease: lease.ID})
			check(t, errors.Join(err, renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID})))
			if r, err := renewals.Recv(); err != nil || r.TTL <= 0 {
				t.Fatalf("renewal: %v, %v", r, err)
			}
			served = served || began && defragmenting()
		}
		check(t, <-done)
	}
	if c.Converge(t); leader.Status(t).RaftTerm != term {
		t.Error("there was an election")
	}
}

// etcd-io/etcd#8499 and #8129: a follower that was cut off, wholly or one way, does not depose the leader.
func TestAReturningFollowerCausesNoElection(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Partitions: true, Args: calm})
	leader, m := c.Members[0], c.Members[1]
	m.SetArgs("--election-timeout=1000") // it campaigns soon after each cut
	c.Start(t)
	c.MoveLeader(t, leader)
	term := leader.Status(t).RaftTerm
	for _, cut := range []func(){func() { c.Isolate(m) }, func() { c.Cut(leader, m) }} {
		cut()
		harness.Eventually(t, clustertest.Timeout, "the follower campaigns", func() error {
			if m.Status(t).Leader != 0 {
				return errors.New("it still has a leader")
			}
			return nil
		})
		c.Heal()
		if c.Leader(t) != leader || m.Status(t).RaftTerm != term {
			t.Fatalf("term %d has ended: %v", term, m.Status(t))
		}
		put(t, m.API, "k", "v")
	}
}

func TestAPausedLeaderWarnsOfItsLateHeartbeat(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	leader := clustertest.Grow(t, clustertest.Options{Args: calm}).Leader(t)
	leader.Freeze(t)
	time.Sleep(500 * time.Millisecond) // the pause itself
	leader.Thaw()
	if !leader.Log().Wait(harness.Context(t, clustertest.Timeout), "leader failed to send out heartbeat on time") ||
		leader.Metric(t, "etcd_server_heartbeat_send_failures_total") == 0 {
		t.Error("no warning, or it was not counted")
	}
}
