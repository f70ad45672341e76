package certs

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"troupe/actors"
)

const (
	// handshakeTimeout limits an incoming handshake. It is long enough for six TCP retransmissions in a row. The peer
	// transport sets a shorter limit of its own.
	handshakeTimeout = 2 * time.Minute
	// peerPendingMax limits the number of unfinished handshakes on the peer port. That port needs its own limit because
	// the gateway's memory budget does not cover it.
	peerPendingMax = 1024
	slotsMax       = 256
	// slotTime is the longest time for which a handshake holds one of the limiter's slots, which bound the number of
	// handshakes that compute at the same time. A handshake that takes longer is waiting for the network, and needs no
	// processor. With slotsMax slots, at least 1,280 handshakes can therefore begin each second, however long the round
	// trips are.
	slotTime = 200 * time.Millisecond
)

var (
	errTimeout  = errors.New("the TLS handshake timed out")
	errOverload = errors.New("too many TLS handshakes are in progress, and this one was among the slowest")
)

// limiter limits TLS handshakes in two ways.
//
// On the peer port, it limits the number of unfinished handshakes, which bounds their memory. At that limit, a new
// handshake aborts the oldest one, so that stalled connections cannot lock other peers out.
//
// On every port, a handshake must also wait for one of a fixed number of slots once its ClientHello has arrived. That
// keeps a burst of handshakes from taking the processors away from all other work.
type limiter struct {
	pendingMax int
	slots      chan struct{}

	mu      sync.Mutex
	pending list.List // the context.CancelCauseFunc of each unfinished handshake, oldest first
}

func newLimiter(pendingMax, slots int) *limiter {
	return &limiter{pendingMax: pendingMax, slots: make(chan struct{}, slots)}
}

// enter registers an unfinished handshake. If there are already pendingMax of them, enter aborts the oldest.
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

// acquire waits for a free slot. The slot is released when ctx ends, or after slotTime at the latest.
func (l *limiter) acquire(ctx context.Context) error {
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	go func() {
		_ = actors.Pause(ctx, slotTime)
		<-l.slots
	}()
	return nil
}
