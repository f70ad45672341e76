package certs

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	handshakeTimeout = 10 * time.Second
	clientPendingMax = 8192
	otherPendingMax  = 1024
	slotsMax         = 256
	// slotGrace is how long a handshake may keep its slot while another one waits.
	slotGrace = 2 * time.Second
)

var (
	errTimeout  = errors.New("the TLS handshake timed out")
	errOverload = errors.New("too many TLS handshakes are in progress, and this one was among the slowest")
)

// limiter bounds handshakes in two stages. Every unfinished handshake is pending, which bounds memory. One whose
// ClientHello has arrived also needs a slot, which bounds CPU and DNS lookups. In both stages old handshakes yield to
// new ones, so stalled connections cannot lock others out.
type limiter struct {
	pendingMax int
	slots      chan struct{}
	handover   chan struct{} // passes a slot from a slow handshake to a waiting one

	mu      sync.Mutex
	pending list.List // of context.CancelCauseFunc, oldest first
}

func newLimiter(pendingMax, slots int) *limiter {
	return &limiter{pendingMax: pendingMax, slots: make(chan struct{}, slots), handover: make(chan struct{})}
}

// enter registers a pending handshake. At the limit it aborts the oldest one.
func (l *limiter) enter(abort context.CancelCauseFunc) (leave func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending.Len() >= l.pendingMax {
		l.pending.Remove(l.pending.Front()).(context.CancelCauseFunc)(errOverload)
	}
	element := l.pending.PushBack(abort)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pending.Remove(element)
	}
}

// acquire waits for a slot, which is held until ctx ends. If the slot is taken away before that, abort is called.
func (l *limiter) acquire(ctx context.Context, abort context.CancelCauseFunc) error {
	select {
	case l.slots <- struct{}{}: // prefer a free slot to aborting another handshake
	default:
		select {
		case l.slots <- struct{}{}:
		case <-l.handover:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	go func() {
		select {
		case <-time.After(slotGrace):
		case <-ctx.Done():
		}
		select {
		case l.handover <- struct{}{}:
			abort(errOverload)
		case <-ctx.Done():
			<-l.slots
		}
	}()
	return nil
}
