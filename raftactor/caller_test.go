package raftactor

import (
	"context"
	"errors"
	"testing"
	"time"

	"troupe/raftactor/internal/fixture"
)

// leaveOnceApplying calls leave when the next entry has been given to apply.
func leaveOnceApplying(t *testing.T, n *testNode, leave func()) {
	before := n.client.handedOver.Load()
	go func() {
		for n.client.handedOver.Load() == before && t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		leave()
	}()
}

func TestOutcome_AWriteThatHasNotLeftIsDropped(t *testing.T) {
	n := startNode(t, t.TempDir(), func(*Config, *testMachine) {})
	defer n.stop(t)
	before := n.put(t, "before").Revision
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.client.Propose(WithOutcome(ctx), fixture.PutRequest("left")); !errors.Is(err, ErrNeverProposed) {
		t.Errorf("got %v", err)
	}
	if after := n.put(t, "after").Revision; after != before+1 {
		t.Errorf("the log has grown from %d to %d", before, after)
	}
}

func TestOutcome_AWriteThatHasLeftIsAwaited(t *testing.T) {
	n := startNode(t, t.TempDir(), func(*Config, *testMachine) {})
	defer n.stop(t)
	n.put(t, "before")
	gate := make(chan struct{})
	n.machine.mu.Lock()
	n.machine.gate = gate
	n.machine.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	leaveOnceApplying(t, n, func() {
		cancel()
		close(gate)
	})
	if result, err := n.client.Propose(WithOutcome(ctx), fixture.PutRequest("left")); err != nil || result == nil {
		t.Errorf("got %v, %v", result, err)
	}
}

// A client that was never spawned has no mailbox to which it could send the transfer.
func TestMoveLeader_DoesNotBeginForACallerThatHasLeft(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := NewClient().MoveLeader(ctx, 2); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
