package archiveactor

import (
	"errors"
	"time"

	"troupe/cmd/internal/backup/archive"
)

var errChainLeft = errors.New("the member has left the chain")

// schedule is what the upkeeps have found, and when the next one is due.
type schedule struct {
	// chain is the one that the other fields describe.
	chain link
	// base is the newest base from which the chain's end can be restored, or nil.
	base *archive.Header
	// err is the failure of the last upkeep, and retry the pause after it.
	err   error
	retry time.Duration
	// next is when an upkeep begins at the latest, and nextBase when one may begin for a base.
	next, nextBase time.Time
	// nextPrune is when one may begin again while segments fail.
	nextPrune time.Time
}

// scheduleUpkeep follows a round that has ended in a chain.
func (c *core) scheduleUpkeep() {
	s := &c.schedule
	if chain := linkOf(c.last.head); chain != s.chain {
		s.chain, s.base, s.next, s.nextBase = chain, nil, time.Time{}, time.Time{}
		c.abandonUpkeep(errChainLeft)
	}
	if c.upkeep != nil {
		c.completeBase()
	} else if c.stop == notStopping && c.upkeepDue() {
		c.beginUpkeep()
	}
}

func (c *core) upkeepDue() bool {
	s := &c.schedule
	periodOver := !c.now.Before(s.next)
	if c.last.err != nil { // the store may be full, and then only pruning helps
		return periodOver && !c.now.Before(s.nextPrune)
	}
	mayLookForBase := (c.state == writing || s.base == nil) && !c.now.Before(s.nextBase)
	return periodOver || mayLookForBase && c.baseDue(s.base, c.last.head)
}

// baseDue reports whether a chain with this newest base and head needs another base.
func (c *core) baseDue(base, head *archive.Header) bool {
	return base == nil || c.now.Add(c.wallOffset).Sub(base.Base.At.Time).Abs() >= c.cfg.BaseInterval ||
		head.Segment.LogBytes-base.Base.LogBytes > max(baseLogBytes, baseLogFactor*c.databaseBytes)
}

// endUpkeep takes over what the upkeep has found, and plans the next.
func (c *core) endUpkeep() {
	u, s := c.upkeep, &c.schedule
	c.upkeep = nil
	if u.pruneOnly { // its failure is not news, and must not delay the upkeep that follows the recovery
		s.nextPrune = c.now.Add(c.cfg.upkeepPeriod())
		return
	}
	if u.chain != nil {
		s.base = u.newest
	}
	c.report(noteUpkeepFailed, s.err, u.err)
	s.err, s.next = u.err, c.now.Add(c.cfg.upkeepPeriod())
	switch {
	case u.err != nil || s.base == nil:
		limit := basePause // of a standby that waits for the first base
		if u.err != nil {
			limit = upkeepInterval
		}
		s.retry = min(max(2*s.retry, c.cfg.FlushInterval), limit, c.cfg.BaseInterval)
		s.next, s.nextBase = c.now.Add(s.retry), c.now.Add(s.retry)
	case u.base != nil:
		s.retry, s.nextBase = 0, c.now.Add(min(basePause, c.cfg.BaseInterval/2))
	default:
		s.retry = 0
	}
	c.publish()
}
