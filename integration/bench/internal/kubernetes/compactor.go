package kubernetes

import (
	"context"
	"math"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// compaction is the outcome of one physical compaction.
type compaction struct{ seconds, megabytes float64 }

// compactor compacts now and after every interval, each time to the revision of one interval earlier. Like
// kube-apiserver, it does not wait for one compaction before it asks for the next.
type compactor struct {
	stop, cancel context.CancelFunc
	group        sync.WaitGroup

	mu      sync.Mutex
	results map[int]compaction
}

func (k *kubeRun) startCompactor(target int64) *compactor {
	calls, cancel := context.WithCancel(k.Ctx)
	ticks, stop := context.WithCancel(calls)
	c := &compactor{stop: stop, cancel: cancel, results: map[int]compaction{}}
	c.group.Go(func() {
		ticker := time.NewTicker(k.interval)
		defer ticker.Stop()
		for n := 1; ticks.Err() == nil; n++ {
			to, now := target, k.revision.Load()
			c.group.Go(func() { c.compact(calls, k.Trial, n, to) })
			target = now
			select {
			case <-ticker.C:
			case <-ticks.Done():
			}
		}
	})
	return c
}

func (c *compactor) compact(ctx context.Context, t *runner.Trial, n int, to int64) {
	begin := time.Now()
	err := t.WithConn(func(conn *grpc.ClientConn) error {
		if err := rpc.Compact(ctx, pb.NewKVClient(conn), to); err != nil {
			return err
		}
		seconds := time.Since(begin).Seconds()
		status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.results[n] = compaction{seconds, float64(status.DbSize) / meter.Megabyte}
		t.Note("compaction %d: %.1f s, database %.0f MB, in use %.0f MB",
			n, seconds, c.results[n].megabytes, float64(status.DbSizeInUse)/meter.Megabyte)
		return nil
	})
	if err != nil {
		t.Note("compaction %d: not finished after %.1f s: %v", n, time.Since(begin).Seconds(), err)
	}
}

// result returns the outcome of the n-th compaction, counted from 1. One that failed or still runs takes forever.
func (c *compactor) result(n int) (result compaction, finished bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if result, finished = c.results[n]; !finished {
		return compaction{math.Inf(1), math.NaN()}, false
	}
	return result, true
}

// finish starts no more compactions, and waits up to writeLimit for the running ones.
func (c *compactor) finish() {
	c.stop()
	defer c.cancel()
	defer time.AfterFunc(writeLimit, c.cancel).Stop()
	c.group.Wait()
}
