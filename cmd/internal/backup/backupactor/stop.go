package backupactor

import "troupe/actors"

// stopStage is how far the stop has got. The last round runs in the member's state like any other.
type stopStage uint8

const (
	notStopping stopStage = iota
	// stopping runs rounds until the chain holds all that was applied, for at most stopTimeout.
	stopping
	// stopped begins no round.
	stopped
)

// beginStop gives up the maintenance pass and flushes once more, unless the store is failing.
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

// continueStop begins another round if that can help. Another member or the next start archives what is left.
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
