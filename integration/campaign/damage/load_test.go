//go:build long

package damage

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/internal/history"
)

const (
	// The pause between writes grows with their latency, or the load would take all of a slow machine.
	writePause     = 50 * time.Millisecond
	writePauseMax  = 500 * time.Millisecond
	reconnectPause = 200 * time.Millisecond
	// historyKept is how many revisions a compaction leaves.
	historyKept = 30
)

// clients make calls and record them. Their methods return the error of a call that failed, which a damaged member is
// free to cause. The checker judges the answers about keys. A wrong answer about anything else becomes a finding.
type clients struct {
	*findings
	calls  *history.Recorder
	writer *writer
	// compacted is the highest compaction that was sent.
	compacted atomic.Int64
}

// startLoad writes to every member, and watches all keys on each, until stop is called.
func (c *clients) startLoad(ctx context.Context, members []*clustertest.Member) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, m := range members {
		running.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				_ = attempt(ctx, m, c.write) // the history has the result
				pause := max(writePause, min(5*time.Since(began), writePauseMax))
				time.Sleep(pause * time.Duration(len(members)))
			}
		})
		running.Go(func() {
			next := c.calls.Revision() + 1
			for ctx.Err() == nil {
				next, _ = c.watch(ctx, m, next, math.MaxInt64)
				time.Sleep(reconnectPause)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (c *clients) write(ctx context.Context, m *clustertest.Member) error {
	return c.writer.write(ctx, m.Recorded(c.calls, "writer"))
}

func (c *clients) compact(ctx context.Context, m *clustertest.Member) error {
	revision := c.calls.Revision() - historyKept
	if revision <= c.compacted.Load() {
		return nil
	}
	c.compacted.Store(revision)
	_, err := m.Recorded(c.calls, "operator").Compact(ctx, &pb.CompactionRequest{Revision: revision, Physical: true})
	return err
}

func defragment(ctx context.Context, m *clustertest.Member) error {
	_, err := m.API.Defragment(ctx, &pb.DefragmentRequest{})
	return err
}
