//go:build slow

package replication

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/raftactor"
)

var shortLog = []string{"--snapshot-catchup-entries=10"}

func TestMain(m *testing.M) { harness.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// put writes a key and returns its revision. An election may make it write twice.
func put(t *testing.T, kv pb.KVClient, key, value string) (revision int64) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		r, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}

func compact(t *testing.T, m *clustertest.Member, revision int64) {
	t.Helper()
	clustertest.Retry(t, "compact", func(ctx context.Context) error {
		_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: revision})
		if isCompacted(err) {
			return nil
		}
		return err
	})
}

// watchAll watches every key from a revision on.
func watchAll(t *testing.T, m *clustertest.Member, from int64) pb.Watch_WatchClient {
	t.Helper()
	stream, err := m.API.Watch(harness.Context(t, 3*clustertest.Timeout))
	check(t, err)
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from, ProgressNotify: true},
	}}))
	if r, err := stream.Recv(); err != nil || !r.Created {
		t.Fatalf("create a watch: %v, %v", r, err)
	}
	return stream
}

// wantRevisions requires one event for each revision, and progress notifications that agree with them.
func wantRevisions(t *testing.T, stream pb.Watch_WatchClient, from, through int64) {
	t.Helper()
	for next := from; next <= through; {
		r, err := stream.Recv()
		if err != nil || r.Canceled || len(r.Events) == 0 && r.Header.Revision != next-1 {
			t.Fatalf("waiting for revision %d: %v, %v", next, r, err)
		}
		for _, e := range r.Events {
			if e.Kv.ModRevision != next {
				t.Fatalf("got revision %d, want %d", e.Kv.ModRevision, next)
			}
			next++
		}
	}
}

// isolate cuts a member off and waits until it has noticed, by when the leader has stopped keeping entries for it.
func isolate(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	c.Isolate(m)
	waitDisconnected(t, c, m)
}

func waitDisconnected(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, "the cut is noticed", func() error {
		for _, other := range c.Others(m) {
			if other.Metric(t, "etcd_network_active_peers", fmt.Sprintf(`Remote="%x"`, m.ID)) != 0 {
				return fmt.Errorf("%s is still connected", other)
			}
		}
		return nil
	})
}

// etcd-io/etcd#20221 and #15271.
func TestWatchesContinueAcrossASnapshot(t *testing.T) {
	t.Parallel()
	// A cut is noticed after the read timeout.
	c := clustertest.Start(t, clustertest.Options{Partitions: true,
		Args: append([]string{"--watch-progress-notify-interval=100ms", "--raft-read-timeout=2s"}, shortLog...)})
	m, other := c.Members[0], c.Members[1]
	now := put(t, m.API, "k", "v")
	current, future := watchAll(t, m, now+1), watchAll(t, m, now+50)
	isolate(t, c, m)
	c.AdvanceLog(t, 300)
	c.Heal()
	m.WaitSnapshots(t, 1)
	last := put(t, m.API, "k", "after")
	wantRevisions(t, current, now+1, last)
	wantRevisions(t, future, now+50, last)

	isolate(t, c, m)
	c.AdvanceLog(t, 300)
	compacted := put(t, other.API, "k", "compacted")
	compact(t, other, compacted)
	c.Heal()
	for {
		r, err := current.Recv()
		if err != nil || len(r.Events) > 0 || !r.Canceled && r.Header.Revision > last {
			t.Fatalf("a watch whose events are compacted got %v, %v", r, err)
		}
		if r.Canceled {
			if r.CompactRevision != compacted {
				t.Errorf("cancelled with %v, want compact revision %d", r, compacted)
			}
			break
		}
	}
	c.Converge(t)
}

// The test rebuilds what a crash between the WAL's snapshot record and the rename leaves behind.
func TestAnInterruptedInstallIsFinishedOrRefused(t *testing.T) {
	t.Parallel()
	// No periodic commit, so that the database stays exactly the snapshot.
	c := clustertest.Start(t, clustertest.Options{Args: append([]string{"--backend-batch-interval=1h"}, shortLog...)})
	m := c.Members[0]
	m.Terminate(t)
	database := filepath.Join(m.Dir, "member", "snap", "db")
	old, err := os.ReadFile(database)
	check(t, err)
	c.AdvanceLog(t, 300)
	m.Start(t)
	m.WaitSnapshots(t, 1)
	m.Kill(t)
	received, err := os.ReadFile(database)
	check(t, err)
	wal, recovered, err := raftactor.OpenLog(raftactor.OSDisk(), filepath.Join(m.Dir, "member", "wal"), 0,
		raftactor.Memory{}, nil)
	check(t, err)
	check(t, wal.Close())
	check(t, os.WriteFile(database, old, 0o600))

	refused := func(text string) {
		t.Helper()
		m.Launch(t)
		if code := m.ExitCode(t); code != 1 || !m.Log().Contains(text) || !m.Log().Contains("add it again") {
			t.Fatalf("exit code %d, want 1 and %q with advice:\n%s", code, text, m.Log().Ending())
		}
	}
	refused("failed to find database snapshot file (snap: snapshot file doesn't exist)")
	snapshot := filepath.Join(filepath.Dir(database), fmt.Sprintf("%016x.snap.db", uint64(recovered.Start.Index)))
	check(t, os.WriteFile(snapshot, received[:3*4096], 0o600))
	refused(filepath.Base(snapshot))
	check(t, os.WriteFile(snapshot, received, 0o600))
	m.Start(t)
	c.Converge(t)
	if n := m.SnapshotsReceived(t); n != 0 {
		t.Errorf("it needed %d more snapshots", n)
	}
}
