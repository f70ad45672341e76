package raftactor

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/semaphore"

	"troupe/raftactor/internal/limits"
)

const (
	// windowBytes bounds the large client proposals of one member that have no answer yet. It fills a turn, and the
	// windows of a whole cluster fit into the space that the leader's WAL has preallocated.
	windowBytes = limits.TurnBytesMax
)

// window makes callers with large proposals wait for each other, in order of arrival. Without it they would reach
// raft's bounds in bytes, where a proposal is refused, or dropped if it was forwarded. The gateway's budget bounds
// those that wait.
type window struct {
	bytes   *semaphore.Weighted
	waitMax time.Duration
}

func newWindow(waitMax time.Duration) window {
	return window{bytes: semaphore.NewWeighted(windowBytes), waitMax: waitMax}
}

// enter takes a proposal's part of the window, which the caller passes to leave. It fails with ErrNeverProposed, or
// with the cause of ctx if that was cancelled.
func (w window) enter(ctx context.Context, size int) (part int64, err error) {
	if size <= limits.WindowFreeBytes {
		return 0, nil
	}
	part = min(int64(size), windowBytes)
	if w.bytes.TryAcquire(part) {
		return part, nil
	}
	wait, cancel := context.WithTimeout(ctx, w.waitMax)
	defer cancel()
	switch err := w.bytes.Acquire(wait, part); {
	case err == nil:
		return part, nil
	case errors.Is(err, context.DeadlineExceeded):
		return 0, ErrNeverProposed
	default:
		return 0, context.Cause(ctx)
	}
}

func (w window) leave(part int64) {
	if part > 0 {
		w.bytes.Release(part)
	}
}
