package telemetry

import "time"

// The names of waits that involve several actors. Recorder.waitedAt tries to attribute such a wait to one actor.
const (
	// AtCommit lasts from a proposal until raft hands the entry to apply: replication and the WAL.
	AtCommit = "commit"
	// AtCommitOrApply is the wait for an entry to be committed and applied, when the time of the commit is unknown.
	AtCommitOrApply = "commit or apply"
)

// wait is an interval that a call has spent waiting for one actor.
type wait struct {
	actor       string
	took, ended time.Duration
}

func (c *Call) keepLongest(w wait) {
	if w.took > c.longest.took {
		c.longest = w
	}
}

// waitedLong reports whether the longest wait is long enough to explain the call's duration.
func (c *Call) waitedLong() bool { return c.longest.took > c.Took()/10 }

// WaitedAt records that the call has waited for an actor. actor may also be AtCommit or AtCommitOrApply, which stand
// for waits that involve several actors. Such a wait must have ended at the time of the most recent EndPhase.
func (c *Call) WaitedAt(actor string, took time.Duration) { c.keepLongest(wait{actor, took, c.last}) }

// WaitedForEntry records the phase that has just ended as two waits: one until the commit of the call's entry, and one
// for the store to apply the entry. took is the duration of the phase. committed is zero if the entry was not
// committed.
func (c *Call) WaitedForEntry(took time.Duration, committed time.Time) {
	var applying time.Duration
	if !committed.IsZero() {
		applying = min(max(c.last-committed.Sub(clockStart), 0), took)
	}
	c.keepLongest(wait{AtCommit, took - applying, c.last - applying})
	c.WaitedAt("store", applying)
}

// waitedAt returns the name of the actor that caused a wait. Entries are not tracked from actor to actor, because that
// would slow down every write. So a wait that involves several actors is attributed to raft/wal or to the store only if
// that actor was busy during more than half of the wait. Only the time that it spent on slow batches of messages counts
// (see actors.System.BusyBetween).
func (m *Recorder) waitedAt(w wait) string {
	busy := func(actor string) bool {
		return m.Turns != nil &&
			m.Turns.BusyBetween(actor, clockStart.Add(w.ended-w.took), clockStart.Add(w.ended)) > w.took/2
	}
	switch {
	case w.actor != AtCommit && w.actor != AtCommitOrApply:
		return w.actor
	case busy("raft/wal"):
		return "raft/wal"
	case w.actor == AtCommit:
		return "raft"
	case busy("store"):
		return "store"
	}
	return "raft or store"
}

// Turns reports how long an actor was busy in an interval. actors.System implements it.
type Turns interface {
	BusyBetween(kind string, from, to time.Time) time.Duration
}
