package clustertest

import (
	"context"
	"errors"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// BuryValues writes more than a member that starts compares with its peers, so that it misses a change of older values.
func (c *Cluster) BuryValues(t testing.TB) {
	t.Helper()
	for i := range byte(5) {
		Retry(t, "put a large value", func(ctx context.Context) error {
			_, err := c.Leader(t).API.Put(ctx, &pb.PutRequest{Key: []byte{'0' + i}, Value: make([]byte, 1<<20)})
			return err
		})
	}
}

// AdvanceLog commits at least n puts outside the workload's keys. With n at least 100 above twice
// --snapshot-catchup-entries, a member that the leader has lost contact with then needs a snapshot.
func (c *Cluster) AdvanceLog(t testing.TB, n int) {
	t.Helper()
	const batch = 20
	for ; n > 0; n -= batch {
		Retry(t, "advance the log", func(ctx context.Context) error {
			var writers sync.WaitGroup
			leader, errs := c.Leader(t), make([]error, batch)
			for i := range errs {
				writers.Go(func() { _, errs[i] = leader.API.Put(ctx, &pb.PutRequest{Key: []byte("filler")}) })
			}
			writers.Wait()
			return errors.Join(errs...)
		})
	}
	c.waitApplied(t)
}

// SnapshotsReceived returns how many snapshots the member's current process has received.
func (m *Member) SnapshotsReceived(t testing.TB) int {
	t.Helper()
	return int(m.Metric(t, "etcd_network_snapshot_receive_success"))
}

// WaitSnapshots waits until SnapshotsReceived is at least n.
func (m *Member) WaitSnapshots(t testing.TB, n int) {
	t.Helper()
	Retry(t, m.String()+" receives a snapshot", func(context.Context) error {
		m.requireRunning(t)
		if m.SnapshotsReceived(t) < n {
			return errors.New("none arrived")
		}
		return nil
	})
}
