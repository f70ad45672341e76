//go:build long

package fullmemory

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

const (
	fullBytes = 128 << 20
	// etcdKeys is how many such keys kill etcd in that container, even without a lease.
	etcdKeys    = 211_000
	keysMax     = 5_000_000
	waitTimeout = 2 * time.Minute
)

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startInContainers(t *testing.T, o clustertest.Options) *clustertest.Cluster {
	group, err := cgroup.New("memory")
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, cgroup.Remove(group)) })
	c := clustertest.New(t, o)
	for _, m := range c.Members {
		prefix, err := cgroup.Limit(group, m.Name, "memory.limit_in_bytes", "memory.max", fullBytes)
		must(t, err)
		m.SetPrefix(prefix...)
	}
	c.Start(t)
	return c
}

// keyAt returns keys in ascending order that share little, as those with a UID do.
func keyAt(i int64) string {
	return fmt.Sprintf("/data/%08d%.16x", i, sha256.Sum256(fmt.Append(nil, i)))
}

// fillKeys writes up to so many keys. It returns how many the member has taken before its memory was full.
func fillKeys(t *testing.T, m *clustertest.Member, keys int64, options ...clientv3.OpOption) int64 {
	const writers, batch = 4, 125
	client, ctx := m.Client(t), harness.Context(t, 5*waitTimeout)
	var next, written atomic.Int64
	var running sync.WaitGroup
	for range writers {
		running.Go(func() {
			for end := next.Add(batch); end <= keys; end = next.Add(batch) {
				var puts []clientv3.Op
				for i := end - batch; i < end; i++ {
					puts = append(puts, clientv3.OpPut(keyAt(i), "value", options...))
				}
				if _, err := client.Txn(ctx).Then(puts...).Commit(); err != nil {
					if !strings.Contains(err.Error(), "fill this member's memory") {
						t.Error(err)
					}
					return
				}
				written.Add(batch)
			}
		})
	}
	running.Wait()
	t.Logf("%s has taken %d keys", m, written.Load())
	return written.Load()
}

// deleteInParts deletes the first keys, in parts as large as the member allows.
func deleteInParts(t *testing.T, m *clustertest.Member, keys int64) {
	client, ctx := m.Client(t), harness.Context(t, 5*waitTimeout)
	part := keys
	for done := int64(0); done < keys; {
		_, err := client.Delete(ctx, keyAt(done), clientv3.WithRange(keyAt(done+part)))
		switch {
		case err == nil:
			done += part
		case part > 1000 && strings.Contains(err.Error(), "too large for this member's memory"):
			part -= part / 4
		default:
			t.Fatalf("deleting %d keys after %d: %v", part, done, err)
		}
	}
	t.Logf("the last part had %d keys", part)
}

func TestFull_ALeaseEndsWithAllItsKeys(t *testing.T) {
	for _, keys := range []int64{100_000, keysMax} {
		c := startInContainers(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
		m := c.Leader(t)
		client, ctx := m.Client(t), harness.Context(t, 5*waitTimeout)
		lease, err := client.Grant(ctx, 3600)
		must(t, err)
		written := fillKeys(t, m, keys, clientv3.WithLease(lease.ID))
		watch := client.Watch(ctx, "/data/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-watch
		_, err = client.Revoke(ctx, lease.ID)
		must(t, err)
		c.Converge(t) // fails if the member was killed
		r := <-watch
		if mayFail := written < keys && r.CompactRevision > 0; int64(len(r.Events)) != written && !mayFail {
			t.Errorf("the watch got %d of %d events: %v", len(r.Events), written, r.Err())
		}
		m.Kill(t)
		m.Start(t)
	}
}

func TestFull_AKeyThatWasCreatedAgainIsDeleted(t *testing.T) {
	c := startInContainers(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	for range 2 {
		deleteInParts(t, c.Leader(t), fillKeys(t, c.Leader(t), 150_000))
	}
	c.Converge(t)
}

func TestFull_StartsWithItsHistoryAndIsCompacted(t *testing.T) {
	c := startInContainers(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := c.Leader(t)
	const keys, versionsMax = 300_000, 50
	for range versionsMax {
		if fillKeys(t, m, keys) < keys {
			break
		}
	}
	m.Kill(t)
	m.Start(t)
	ctx := harness.Context(t, 5*waitTimeout)
	_, err := m.Client(t).Compact(ctx, m.Status(t).Header.Revision, clientv3.WithCompactPhysical())
	must(t, err)
	c.Converge(t)
}

func TestFull_AFollowerGetsAllDeletionsAtOnce(t *testing.T) {
	const keys = 500_000
	c := startInContainers(t, clustertest.Options{})
	leader := c.Leader(t)
	fillKeys(t, leader, keys)
	c.Converge(t)
	follower := c.Others(leader)[0]
	follower.Terminate(t)
	deleteInParts(t, leader, keys)
	follower.Start(t)
	c.Converge(t)
}

func TestFull_InstallsASnapshotAndIsEmptied(t *testing.T) {
	c := startInContainers(t, clustertest.Options{
		Args: []string{"--snapshot-count=10", "--snapshot-catchup-entries=10", "--max-wals=1"}})
	leader := c.Leader(t)
	keys := fillKeys(t, leader, keysMax)
	if keys < etcdKeys {
		t.Errorf("the member is full after %d keys", keys)
	}
	c.Converge(t)
	follower := c.Others(leader)[0]
	follower.Terminate(t)
	client, ctx := leader.Client(t), harness.Context(t, 5*waitTimeout)
	for range 150 { // more than the WAL keeps
		_, err := client.Delete(ctx, strings.Repeat("k", 1<<20))
		must(t, err)
	}
	follower.Start(t)
	follower.WaitSnapshots(t, 1)

	deleteInParts(t, leader, keys)
	follower.Kill(t)
	follower.Start(t)
	_, err := client.Compact(ctx, leader.Status(t).Header.Revision, clientv3.WithCompactPhysical())
	must(t, err)
	c.Converge(t)
	harness.Eventually(t, waitTimeout, "the member takes leases again", func() error {
		_, err := client.Grant(ctx, 60)
		return err
	})
}

func TestFull_SeveralWatchersGetALargeDeletion(t *testing.T) {
	const keys = 80_000
	c := startInContainers(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := c.Leader(t)
	fillKeys(t, m, keys)
	ctx := harness.Context(t, 5*waitTimeout)
	var watches []clientv3.WatchChan
	for _, prefix := range []string{"/", "/d", "/da", "/dat", "/data", "/data/"} {
		watch := m.Client(t).Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-watch
		watches = append(watches, watch)
	}
	_, err := m.Client(t).Delete(ctx, "/data/", clientv3.WithPrefix())
	must(t, err)
	for i, watch := range watches {
		if r := <-watch; len(r.Events) != keys {
			t.Errorf("watch %d got %d events: %v", i, len(r.Events), r.Err())
		}
	}
	c.Converge(t)
}
