package transport

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"go.etcd.io/raft/v3/raftpb"
)

func TestSnapshotOutcomeFollowsReceiver(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	database := strings.Repeat("database", 1<<18)
	b.store.results = make(chan error)
	for i, result := range []error{errors.New("disk full"), nil} {
		a.store.source, a.store.size = strings.NewReader(database), int64(len(database))
		a.send(message(raftpb.MsgSnap, 1, 2))
		if got := b.store.saved.wait(t, i+1)[i]; got != (savedSnapshot{42, database, nil}) {
			t.Fatalf("received index %d, %d bytes, %v", got.index, len(got.database), got.err)
		}
		// During a transfer, messages pass and a second snapshot fails.
		a.send(message(raftpb.MsgSnap, 1, 2), message(raftpb.MsgHeartbeat, 1, 2))
		b.received.wait(t, i+1)
		b.store.results <- result
		a.outcomes.wait(t, 2*(i+1))
	}
	if got := a.outcomes.all(); !slices.Equal(got, []bool{false, false, false, true}) || a.store.closed.Load() != 2 {
		t.Errorf("outcomes %v, %d databases closed", got, a.store.closed.Load())
	}
	a.waitLog(t, "disk full")
	for name, want := range map[string]float64{
		"success": 1, "failures": 1, "total_duration_seconds": 1, "inflights_total": 0,
	} {
		if a.metric(t, "snapshot_send_"+name) != want || b.metric(t, "snapshot_receive_"+name) != want {
			t.Errorf("metric %s is not %v on both sides", name, want)
		}
	}
}

func TestIncompleteSnapshotFailsOnBothSides(t *testing.T) {
	t.Parallel()
	part := strings.Repeat("x", 1<<20)
	for name, rest := range map[string]io.Reader{
		"short":      strings.NewReader(""),
		"long":       strings.NewReader("xx"),
		"read error": io.MultiReader(strings.NewReader("x"), iotest.ErrReader(io.ErrClosedPipe)),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startPair(t)
			a.store.source, a.store.size = io.MultiReader(strings.NewReader(part), rest), int64(len(part)+1)
			a.send(message(raftpb.MsgSnap, 1, 2))
			if b.store.saved.wait(t, 1)[0].err == nil || a.outcomes.wait(t, 1)[0] || a.store.closed.Load() != 1 {
				t.Fatal("want a read error at the receiver, a reported failure and a closed database")
			}
		})
	}
}

func TestSnapshotFailsBeforeTransfer(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	a.know(b.self, memberAt(3, deadURL))
	// Open fails for member 2, member 3 is not reached, and member 4 is unknown.
	a.send(message(raftpb.MsgSnap, 1, 2), message(raftpb.MsgSnap, 1, 3), message(raftpb.MsgSnap, 1, 4))
	must(t, a.Stop(testContext(t)))
	if got := a.outcomes.all(); !slices.Equal(got, []bool{false, false, false}) || a.store.opened.Load() != 1 {
		t.Fatalf("outcomes %v after %d calls of Open, want three failures and one call", got, a.store.opened.Load())
	}
}

func TestStopEndsSnapshotTransfer(t *testing.T) {
	t.Parallel()
	for stopped := range 2 {
		a, b := startPair(t)
		a.store.source, b.store.results = strings.NewReader(""), make(chan error)
		a.send(message(raftpb.MsgSnap, 1, 2))
		b.store.saved.wait(t, 1)
		must(t, []*node{a, b}[stopped].Stop(testContext(t)))
		if a.outcomes.wait(t, 1)[0] {
			t.Fatal("an interrupted snapshot was reported as delivered")
		}
	}
}
