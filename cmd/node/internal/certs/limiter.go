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
	// handshakeTimeout outlasts six retransmissions in a row. The peer transport sets a shorter limit of its own.
	handshakeTimeout = 2 * time.Minute
	// peerPendingMax bounds the unfinished handshakes of the peer port, which the gateway's budget does not cover.
	peerPendingMax = 1024
	slotsMax       = 256
	// slotTime is the longest that a handshake keeps its slot. After that it waits for the network and not for a
	// processor, so 1,280 handshakes can begin each second whatever the round trip.
	slotTime = 200 * time.Millisecond
)

var (
	errTimeout  = errors.New("the TLS handshake timed out")
	errOverload = errors.New("too many TLS handshakes are in progress, and this one was among the slowest")
)

// limiter bounds handshakes in two stages. On the peer port each unfinished one is pending, which bounds memory;
// there old handshakes yield to new ones, so stalled connections cannot lock others out. One whose ClientHello has
// arrived also waits for a slot, so that a burst does not take the processors from everything else.
type limiter struct {
	pendingMax int
	slots      chan struct{}

	mu      sync.Mutex
	pending list.List // of context.CancelCauseFunc, oldest first
}

func newLimiter(pendingMax, slots int) *limiter {
	return &limiter{pendingMax: pendingMax, slots: make(chan struct{}, slots)}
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

// acquire waits for a slot, which is held until ctx ends or for slotTime.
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
