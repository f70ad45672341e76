//go:build slow

package troupectl

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// put writes a key exactly once, whatever elections happen meanwhile.
func put(t *testing.T, m *clustertest.Member, key string) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		_, err := m.API.Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte(key), TargetUnion: &pb.Compare_Version{}}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}}},
		})
		return err
	})
}

func TestWatchFailover(t *testing.T) {
	harness.Slow(t)
	checkWatchFailover(t, harness.Troupe)
}

func checkWatchFailover(t *testing.T, kind harness.Kind) {
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, kind), Partitions: true})
	var endpoints []string
	for _, m := range cluster.Members {
		endpoints = append(endpoints, m.URL)
	}
	all := troupectl(t, endpoints...)
	var watches []*process
	want, written := "", 0
	write := func(m *clustertest.Member) {
		for range 10 {
			written++
			put(t, m, fmt.Sprint("k", written))
			want += fmt.Sprintf("PUT\nk%d\n\n", written)
		}
		for _, watch := range watches {
			watch.out.await(t, want)
		}
	}
	// Watches land on any member, so start them until one is on the leader.
	watchedLeader := func() *clustertest.Member {
		leader := cluster.Leader(t)
		write(leader)
		for leader.Metric(t, "etcd_debugging_mvcc_watch_stream_total") == 0 {
			if len(watches) == 100 {
				t.Fatal("no watch reached the leader")
			}
			watch := all.start(t, "watch", "k", "--prefix", "--rev=1")
			watch.out.await(t, want)
			watches = append(watches, watch)
		}
		return leader
	}

	isolated := watchedLeader()
	cluster.Isolate(isolated)
	write(cluster.Leader(t))
	alone := troupectl(t, isolated.URL)
	alone.diagnoses(t, "no quorum", "get", "k1")
	alone.diagnoses(t, "no quorum", "watch", "k1")
	equal(t, alone.ok(t, "get", "k1", "--consistency=s"), "k1\n\n")
	matches(t, alone.ok(t, "status", "--cluster"), isolated.Name+` .* no quorum\n`)
	for range 6 {
		equal(t, all.ok(t, "get", "k20"), "k20\n\n")
	}
	alone.diagnoses(t, "no quorum", "del", "k1")
	cluster.Heal()

	killed := watchedLeader()
	killed.Kill(t)
	write(cluster.Leader(t))
	matches(t, all.run(t, "status").Stdout, killed.Name+` .* unavailable\n`)
	var notices string
	for _, watch := range watches {
		watch.Process.Signal(os.Interrupt)
		equal(t, watch.exitCode(), 0)
		equal(t, watch.out.String(), want)
		notices += watch.err.String()
	}
	matches(t, notices, "resumed at revision")
}

func TestWatchReportsCompactionDuringAnOutage(t *testing.T) {
	harness.Slow(t)
	checkWatchCompaction(t, harness.Troupe)
}

func checkWatchCompaction(t *testing.T, kind harness.Kind) {
	t.Parallel()
	s := single(t, kind)
	c := troupectl(t, s.URL)
	c.ok(t, "put", "a", "1")
	watch := c.start(t, "watch", "a", "--rev=1")
	watch.out.await(t, "1\n")
	watch.Process.Signal(syscall.SIGSTOP)
	harness.AwaitStopped(t, watch.Process.Pid)
	s.Kill(t)
	s.Start(t)
	c.ok(t, "put", "a", "2")
	c.ok(t, "put", "a", "3")
	_, err := s.Client(t).Compact(harness.Context(t, waitTimeout), 4)
	must(t, err)
	watch.Process.Signal(syscall.SIGCONT)
	equal(t, watch.exitCode(), 1)
	equal(t, watch.out.String(), "PUT\na\n1\n")
	must(t, watch.err.has("revision 3 has been compacted; the oldest available is 4"))
}
