package telemetry

import (
	"testing"
	"time"
)

// longTurn is an actor that was busy for the first four seconds.
type longTurn string

func (l longTurn) BusyBetween(kind string, from, to time.Time) time.Duration {
	if kind != string(l) {
		return 0
	}
	return max(min(to.Sub(clockStart), 4*time.Second)-from.Sub(clockStart), 0)
}

func TestWaitedAt_NamesOnlyWhatIsKnown(t *testing.T) {
	const unknown = -1
	for _, c := range []struct {
		proposed, committed, answered time.Duration // seconds; until the proposal, the call is at a gate
		busy                          longTurn
		want                          string
	}{
		{0, 4, 5, "raft/wal", "raft/wal"}, {0, 4, 5, "store", "raft"}, {0, 1, 5, "raft/wal", "store"},
		{3, 9, 9, "raft/wal", "raft"}, {3, 4, 5, "raft/wal", "gateway/writes"},
		{0, unknown, 5, "store", "store"}, {0, unknown, 5, "backend", "raft or store"},
	} {
		call, took := Call{last: c.answered * time.Second}, (c.answered-c.proposed)*time.Second
		call.WaitedAt("gateway/writes", c.proposed*time.Second)
		if c.committed == unknown {
			call.WaitedAt(AtCommitOrApply, took)
		} else {
			call.WaitedForEntry(took, clockStart.Add(c.committed*time.Second))
		}
		if got := (&Recorder{Turns: c.busy}).waitedAt(call.longest); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
