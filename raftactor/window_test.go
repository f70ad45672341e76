package raftactor

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
)

func TestMember_LargeProposalsWaitInsteadOfBeingRefused(t *testing.T) {
	const writers, size = 24, 1 << 20
	n := startNode(t, t.TempDir(), func(cfg *Config, _ *testMachine) {
		cfg.Memory.Proposals, cfg.RequestTimeout = 16<<20, 2*time.Minute
	})
	n.put(t, "a")
	gate := make(chan struct{})
	n.machine.mu.Lock()
	n.machine.gate = gate
	n.machine.mu.Unlock()
	first := n.client.NextRequestID()
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			r := fixture.PutRequest("large")
			r.Put.Value = make([]byte, size)
			if _, err := n.client.Propose(context.Background(), r); err != nil {
				t.Error(err)
			}
		})
	}
	asked := 0
	eventually(t, "all proposals to be made", func() bool {
		asked++
		return int(n.client.NextRequestID()-first)-asked >= writers
	})
	close(gate)
	wg.Wait()
	n.stop(t)
}

func TestWindow(t *testing.T) {
	w := newWindow(time.Millisecond)
	part, err := w.enter(t.Context(), 10*windowBytes)
	if err != nil {
		t.Fatalf("a proposal larger than the window: %v", err)
	}
	if _, err := w.enter(t.Context(), limits.WindowFreeBytes); err != nil {
		t.Errorf("a small proposal behind it: %v", err)
	}
	if _, err := w.enter(t.Context(), limits.WindowFreeBytes+1); !errors.Is(err, ErrNeverProposed) {
		t.Errorf("a large proposal behind it: %v", err)
	}
	left := errors.New("the caller has left")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(left)
	if _, err := w.enter(ctx, windowBytes); !errors.Is(err, left) {
		t.Errorf("a cancelled proposal: %v", err)
	}
	w.leave(part)
	if _, err := w.enter(t.Context(), windowBytes); err != nil {
		t.Errorf("after the first was answered: %v", err)
	}
}
