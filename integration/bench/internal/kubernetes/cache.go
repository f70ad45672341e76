package kubernetes

import (
	"context"
	"sync"
	"time"
)

// progressPeriod is the shortest time between two progress requests of one watch, as in kube-apiserver.
const progressPeriod = 100 * time.Millisecond

// cache stands for an API server's watch cache of one resource. It keeps only the revision that its watch has reached.
type cache struct {
	// needed tells requestProgress that a read has begun to wait.
	needed chan struct{}

	mu       sync.Mutex
	revision int64
	// waiting holds the revision that each read waits for. Its channel is closed when the cache gets there.
	waiting map[chan struct{}]int64
}

func newCache() *cache {
	return &cache{needed: make(chan struct{}, 1), waiting: map[chan struct{}]int64{}}
}

// advance records that the watch has delivered everything up to a revision.
func (c *cache) advance(revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.revision = max(c.revision, revision)
	for reached, wanted := range c.waiting {
		if wanted <= c.revision {
			close(reached)
			delete(c.waiting, reached)
		}
	}
}

// await waits until the cache has reached a revision.
func (c *cache) await(ctx context.Context, revision int64) error {
	reached := make(chan struct{})
	c.mu.Lock()
	if revision <= c.revision {
		c.mu.Unlock()
		return nil
	}
	c.waiting[reached] = revision
	c.mu.Unlock()
	select {
	case c.needed <- struct{}{}:
	default:
	}
	select {
	case <-reached:
		return nil
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, reached)
		return context.Cause(ctx)
	}
}

func (c *cache) hasWaiters() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiting) > 0
}

// requestProgress calls request whenever a read waits and the last call is progressPeriod ago, until ctx ends.
func (c *cache) requestProgress(ctx context.Context, request func()) {
	for {
		select {
		case <-c.needed:
		case <-ctx.Done():
			return
		}
		for c.hasWaiters() {
			request()
			if !sleep(ctx, progressPeriod) {
				return
			}
		}
	}
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
