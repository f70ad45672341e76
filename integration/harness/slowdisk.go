package harness

import (
	"errors"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// ErrNoSlowDisk means that this system cannot run a server with Options.SlowDisk.
var ErrNoSlowDisk = errors.New("harness: slow disks need seccomp notifications of Linux 5.19 or later")

// RequireSlowDisk skips a test where Options.SlowDisk does not work.
func RequireSlowDisk(t testing.TB) {
	t.Helper()
	cmd, exited := exec.Command("true"), make(chan struct{})
	defer close(exited)
	err := new(slowDisk).start(cmd, exited)
	if errors.Is(err, ErrNoSlowDisk) {
		t.Skip(err)
	}
	if err != nil || cmd.Wait() != nil {
		t.Fatalf("harness: run %s: %v, %v", cmd, err, cmd.ProcessState)
	}
}

// slowDisk holds the syncs of one server's processes for a delay that may change meanwhile.
type slowDisk struct {
	mu      sync.Mutex
	delay   time.Duration
	changed chan struct{}
	full    atomic.Bool
}

// SetSyncDelay makes every fsync and fdatasync of the server take that much longer, also those that are waiting, and
// also after a restart. The server needs Options.SlowDisk. It is safe for concurrent use.
func (s *Server) SetSyncDelay(delay time.Duration) {
	if !s.options.SlowDisk {
		panic("harness: SetSyncDelay needs Options.SlowDisk")
	}
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	s.disk.delay = delay
	if s.disk.changed != nil {
		close(s.disk.changed)
		s.disk.changed = nil
	}
}

// SetDiskFull makes the server's fallocate fail with ENOSPC, so that its WAL gets no further segment. The server needs
// Options.SlowDisk. It is safe for concurrent use.
func (s *Server) SetDiskFull(full bool) {
	if !s.options.SlowDisk {
		panic("harness: SetDiskFull needs Options.SlowDisk")
	}
	s.disk.full.Store(full)
}

// hold returns when a sync that begins now may go on, or when its process has exited.
func (d *slowDisk) hold(exited <-chan struct{}) {
	for began := time.Now(); ; {
		d.mu.Lock()
		if d.changed == nil {
			d.changed = make(chan struct{})
		}
		left, changed := d.delay-time.Since(began), d.changed
		d.mu.Unlock()
		if left <= 0 {
			return
		}
		select {
		case <-time.After(left):
		case <-changed:
		case <-exited:
			return
		}
	}
}
