//go:build slow

package concurrency

import (
	"context"
	"syscall"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

// The first calls time out while the leader is frozen. Their cleanup runs beside the calls that repeat them.
func TestLockService_ACallThatTimedOutTakesNothingFromItsRepeat(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the gauge of running calls")
	cluster := clustertest.Start(t, clustertest.Options{})
	ctx := harness.Context(t, 2*limit)
	leader := cluster.Leader(t)
	followers := cluster.Others(leader)
	here, there := servicesOf(t, followers[0].Server), servicesOf(t, followers[1].Server)
	here.grant(ctx, 1, 600)
	there.grant(ctx, 2, 600)
	rival, err := here.lock(ctx, "held", 2)
	if err != nil {
		t.Fatalf("lock: %v", err)
	}
	leader.Freeze(t)
	for _, name := range []string{"free", "held"} {
		short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		_, _ = here.lock(short, name, 1) // a slow test may see the next leader's answer
		cancel()
	}
	leader.Signal(syscall.SIGCONT)
	ask := func(name string) <-chan result[*proto.LockResponse] {
		return waiting(func() (*proto.LockResponse, error) { return there.lock(ctx, name, 1) })
	}
	responses := []<-chan result[*proto.LockResponse]{ask("free"), ask("held")}
	clustertest.Retry(t, "unlock", func(ctx context.Context) error {
		_, err := there.unlock(ctx, rival.Key)
		return err
	})
	for _, done := range responses {
		if _, err := await(t, done); err != nil {
			t.Fatalf("the repeated lock: %v", err)
		}
	}
	gaugesReach(t, here.server, turnsOpen, "0")
	for _, key := range []string{"free/1", "held/1"} {
		if r, err := there.client.Get(ctx, key); err != nil || len(r.Kvs) != 1 {
			t.Errorf("the owner's key %s: %v, %v", key, r, err)
		}
	}
}

// A call takes the key that it finds, whoever has put it. Only a Campaign changes its value and its lease.
func TestLockService_ARepeatRewritesItsKey(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd rewrites no key")
	c := servicesOf(t, harness.Start(t, harness.Options{}))
	ctx := harness.Context(t, limit)
	c.grant(ctx, 1, 600)
	put, err := c.client.Put(ctx, "e/1", "mine")
	want := func(err error, value string, version, lease int64) {
		t.Helper()
		r, errGet := c.client.Get(ctx, "e/1")
		if err != nil || errGet != nil || len(r.Kvs) != 1 {
			t.Fatalf("%v; get: %v, %v", err, r, errGet)
		}
		kv := r.Kvs[0]
		if string(kv.Value) != value || kv.Version != version || kv.Lease != lease ||
			kv.CreateRevision != put.Header.Revision {
			t.Errorf("got %v, want %q in version %d with lease %d", kv, value, version, lease)
		}
	}
	want(err, "mine", 1, 0)
	_, err = c.lock(ctx, "e", 1)
	want(err, "mine", 2, 0)
	_, err = c.campaign(ctx, "e", 1, "mine")
	want(err, "mine", 3, 0)
	_, err = c.campaign(ctx, "e", 1, "")
	want(err, "", 5, 1)
}
