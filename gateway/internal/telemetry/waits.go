package telemetry

import "time"

// Waits that span several actors. Recorder.waitedAt narrows them down.
const (
	// AtCommit lasts from a proposal until raft hands the entry to apply: replication and the WAL.
	AtCommit = "commit"
	// AtCommitOrApply is a wait for an entry whose time of commit the call does not know.
	AtCommitOrApply = "commit or apply"
)

// wait is a part of a call that it spent at one actor.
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

// WaitedAt notes a wait at an actor. One that spans several actors must have ended with the last lap.
func (c *Call) WaitedAt(actor string, took time.Duration) { c.keepLongest(wait{actor, took, c.last}) }

// WaitedForEntry splits the last lap at the commit of the call's entry, which is the zero time if there was none.
func (c *Call) WaitedForEntry(took time.Duration, committed time.Time) {
	var applying time.Duration
	if !committed.IsZero() {
		applying = min(max(c.last-committed.Sub(clockStart), 0), took)
	}
	c.keepLongest(wait{AtCommit, took - applying, c.last - applying})
	c.WaitedAt("store", applying)
}

// waitedAt names the actor of a wait. Entries are not followed through the actors, which would cost every write. So
// raft/wal or store is named only if it is known to have been in long turns for most of that very wait.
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

// Turns is implemented by actors.System.
type Turns interface {
	BusyBetween(kind string, from, to time.Time) time.Duration
}
