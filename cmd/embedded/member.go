package embedded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"troupe/cmd/node"
)

// Member is one member of a Cluster. It keeps its data and its ports while it is stopped.
type Member struct {
	cfg node.Config
	log zerolog.Logger

	mu     sync.Mutex
	run    *run // nil while stopped
	closed bool
}

// run is one call of node.Run.
type run struct {
	stop         context.CancelFunc
	ready, ended chan struct{}
	err          error // set before ended is closed
	// waitsFor is the last reason that the member has given for not being ready, or nil.
	waitsFor atomic.Pointer[string]
}

func (r *run) noteWaiting(reason string) { r.waitsFor.Store(&reason) }

func (r *run) lastWait() string {
	if reason := r.waitsFor.Load(); reason != nil {
		return *reason
	}
	return "this member is still opening its files, or waits for a quorum"
}

// Name returns the member's name.
func (m *Member) Name() string { return m.cfg.Name }

// Endpoints returns the member's client URLs.
func (m *Member) Endpoints() []string { return node.URLStrings(m.cfg.AdvertiseClientURLs) }

// Start starts the member unless it runs, and waits until it serves, which needs a quorum. If ctx ends first, the
// error says what the member waits for, and the member goes on starting.
func (m *Member) Start(ctx context.Context) error {
	r := m.launch()
	if r == nil {
		return fmt.Errorf("%s: the cluster is closed", m.Name())
	}
	select {
	case <-r.ready:
	case <-r.ended:
	case <-ctx.Done():
		return fmt.Errorf("%s is not ready: %w: %s", m.Name(), context.Cause(ctx), r.lastWait())
	}
	select {
	case <-r.ended:
		if r.err == nil {
			return fmt.Errorf("%s was stopped, or removed from the cluster", m.Name())
		}
		m.forget(r)
		return fmt.Errorf("%s: %w", m.Name(), r.err)
	default:
		return nil
	}
}

// launch returns the current run, which it begins if there is none. It returns nil once the cluster is closed.
func (m *Member) launch() *run {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.run != nil || m.closed {
		return m.run
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &run{stop: stop, ready: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(r.ended)
		defer stop()
		r.err = node.Run(ctx, m.cfg, node.Seams{Log: m.log, SharedProcess: true, Ready: func() { close(r.ready) },
			Waiting: r.noteWaiting})
	}()
	m.run = r
	return r
}

// forget drops a run whose error has been reported.
func (m *Member) forget(r *run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.run == r {
		m.run = nil
	}
}

// Stop shuts the member down as SIGTERM would, and returns what made it fail, if anything did.
func (m *Member) Stop() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.run
	if r == nil {
		return nil
	}
	r.stop()
	<-r.ended
	m.run = nil
	if r.err != nil && !errors.Is(r.err, context.Canceled) {
		return fmt.Errorf("%s: %w", m.Name(), r.err)
	}
	return nil
}

func (m *Member) close() error {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	return m.Stop()
}
