package backupactor

import "troupe/actors"

// stopStage is the progress of the actor's shutdown. It is separate from the state (searching, standby or writing),
// because the final rounds, which upload the remaining entries, run in that state like any other round of backup work.
type stopStage uint8

const (
	notStopping stopStage = iota
	// While stopping, the actor runs rounds until the chain holds every applied entry, for at most stopTimeout.
	stopping
	// Once stopped, the actor begins no more rounds.
	stopped
)

// beginStop cancels the maintenance pass and begins a final round, the sequence of jobs that uploads the remaining
// entries. It skips that round if the member has no backup chain, or if the previous round failed.
func (c *core) beginStop() {
	c.stop = stopping
	c.emit(disarm{flushTimer})
	c.emit(disarm{confirmTimer})
	c.abandonMaintenance(actors.ErrStopped)
	if c.last.head != nil && c.last.err == nil {
		c.emit(arm{stopTimer, stopTimeout})
	}
	c.continueStop(false)
}

// continueStop begins another round of uploading during the shutdown, unless the upload is complete, the member has no
// chain, or the last round failed. Entries that remain are backed up by another member, or by this member after its
// next start.
func (c *core) continueStop(complete bool) {
	if complete || c.last.head == nil || c.last.err != nil {
		c.endStop()
		return
	}
	c.beginRound()
}

func (c *core) endStop() {
	if c.stop == stopping {
		c.stop = stopped
		c.emit(finished{})
	}
}
