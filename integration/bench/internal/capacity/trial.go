package capacity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

const (
	// promptLimit is how long a healthy client waits for a list or an event.
	promptLimit = 5 * time.Second
	// bulkLimit is how long all clients of a load have for work that takes the processors several seconds.
	bulkLimit = time.Minute
	// exitLimit is how long after its connections broke a killed member is seen to have ended.
	exitLimit = 500 * time.Millisecond
)

// trial is a fresh member in a cgroup, and the errors of its clients.
type trial struct {
	server *harness.Server
	// ctx ends the load's calls and closes its connections.
	ctx  context.Context
	stop context.CancelFunc
	// persists keeps the load going after an error. A search has no use for the rest of a size that failed.
	persists bool
	// offered counts the clients or calls that the load has started.
	offered atomic.Int64

	stopSampling    func()
	removeContainer func() error

	mu     sync.Mutex
	errors int
	first  error
	peak   float64
}

// startTrial starts a member whose data is below dir.
func startTrial(ctx context.Context, kind harness.Kind, dir string, containerMiB int) (*trial, error) {
	prefix, removeContainer, err := cgroup.Container(containerMiB << 20)
	if err != nil {
		return nil, err
	}
	server, err := harness.NewServer(harness.Options{Kind: kind, Dir: filepath.Join(dir, "member"), Prefix: prefix})
	if err != nil {
		return nil, errors.Join(err, removeContainer())
	}
	if err := server.Run(); err != nil {
		server.Close()
		return nil, errors.Join(err, removeContainer())
	}
	t := &trial{server: server, removeContainer: removeContainer}
	t.ctx, t.stop = context.WithCancel(ctx)
	t.stopSampling = meter.Repeat(t.sample)
	go func() {
		<-server.Exited()
		t.stop()
	}()
	return t, nil
}

// close ends the load and the member, and removes the data and the cgroup. A nil trial has none.
func (t *trial) close() error {
	if t == nil {
		return nil
	}
	t.stopSampling()
	t.server.Close()
	t.stop()
	return errors.Join(os.RemoveAll(t.server.Dir), t.removeContainer())
}

func (t *trial) sample() {
	now, _ := meter.AnonymousMemory(t.server.Pid()) // a member that has ended has none
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peak = max(t.peak, now)
}

func (t *trial) peakMiB() float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peak
}

// check reports whether err is nil, and records it otherwise. Errors that follow from the load's end do not count.
func (t *trial) check(what string, err error) bool {
	if err == nil || t.ctx.Err() != nil {
		return err == nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errors++
	if t.first == nil {
		t.first = fmt.Errorf("%s: %w", what, err)
	}
	if !t.persists {
		t.stop()
	}
	return false
}

func (t *trial) errorCount() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.errors
}

// firstError is empty if there was none.
func (t *trial) firstError() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first == nil {
		return ""
	}
	return t.first.Error()
}

// outcome judges the steps so far.
func (t *trial) outcome() outcome {
	if t.errorCount() == 0 && t.server.Running() {
		return served
	}
	select {
	case <-t.server.Exited():
		return killed
	case <-time.After(exitLimit):
		return errored
	}
}

// sleep waits for a time, or until the context ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// within runs work that has no deadline of its own, such as a read from a stream. At the limit it calls abort, which
// must make the work return.
func within(limit time.Duration, abort func(), work func() error) error {
	timer := time.AfterFunc(limit, abort)
	err := work()
	if !timer.Stop() {
		return fmt.Errorf("not done within %v", limit)
	}
	return err
}
