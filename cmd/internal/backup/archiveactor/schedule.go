package archiveactor

import (
	"cmp"
	"errors"
	"time"

	"troupe/cmd/internal/backup/archive"
)

var errChainLeft = errors.New("the member has left the chain")

// schedule is what the upkeeps have found in the member's chain, and when the next one is due.
type schedule struct {
	// base is the newest base from which the chain's end can be restored, given the keys, or nil.
	base *archive.Header
	// checked is when the listing that found it began.
	checked time.Time
	// keptPartial is set once a base was kept from which the chain's end cannot be restored, until one succeeds.
	keptPartial bool
	// err is the failure of the last upkeep, and retry the pause after it.
	err   error
	retry time.Duration
	// next is when an upkeep begins at the latest, and nextBase when one may begin for a base.
	next, nextBase time.Time
	// nextPrune is when one may begin again while segments fail.
	nextPrune time.Time
	// lateUntil is how long the last object of a failed base may still arrive.
	lateUntil time.Time
	// dueSince is when a standby found that a base is due, or that the unfinished ones had grown to so many parts.
	dueSince time.Time
	parts    int
}

// scheduleUpkeep follows a round.
func (c *core) scheduleUpkeep() {
	if c.upkeep != nil {
		c.completeBase()
	} else if c.stop == notStopping && c.upkeepDue() {
		c.beginUpkeep()
	}
}

func (c *core) upkeepDue() bool {
	s, head := &c.schedule, c.last.head
	periodOver := !c.now.Before(s.next)
	if c.last.err != nil { // the store may be full, and then only pruning helps
		return periodOver && !c.now.Before(s.nextPrune) && !errors.Is(c.last.err, errUnencrypted) &&
			len(c.search.links) > 0
	}
	if head == nil {
		return false
	}
	mayLookForBase := (c.state == writing || !c.readable(s.base, head)) && !c.now.Before(s.nextBase)
	return periodOver || c.hasOwnKeys(head) && (c.requests.waiting() || mayLookForBase && c.baseDue(s.base, head))
}

// baseDue reports whether a chain with this newest base and head needs another base.
func (c *core) baseDue(base, head *archive.Header) bool {
	if !c.readable(base, head) || !c.hasOwnKeys(base) {
		return true
	}
	age := c.baseAge(base, c.elapsed())
	if _, known := base.Base.Elapsed(); !known { // a base that comes too early loses nothing
		age = max(age, c.now.Add(c.wallOffset).Sub(base.Base.At.Time).Abs())
	}
	return age >= c.cfg.BaseInterval ||
		head.Segment.LogBytes-base.Base.LogBytes > max(baseLogBytes, baseLogFactor*c.databaseBytes)
}

// takesBase decides whether an upkeep that has checked the chain takes a base. A standby leaves that to the writer for
// a while.
func (c *core) takesBase() bool {
	u, s, parts := c.upkeep, &c.schedule, 0
	plaintext := len(c.cfg.keys) == 0 && (u.chain.Encrypted || encrypted(u.chain.Head))
	if u.pruneOnly || plaintext || !c.hasOwnKeys(u.head) || u.requests == 0 && !c.baseDue(u.newest, u.head) {
		s.dueSince = time.Time{}
		return false
	}
	for _, n := range u.chain.Unfinished {
		parts += n
	}
	if s.dueSince.IsZero() || parts > s.parts {
		s.dueSince = c.now
	}
	s.parts = parts
	return u.writing || u.requests > 0 || c.now.Sub(s.dueSince) >= c.cfg.baseDelay(c.databaseBytes)
}

// endUpkeep plans the next upkeep.
func (c *core) endUpkeep() {
	u, s := c.upkeep, &c.schedule
	c.upkeep = nil
	c.seen.forget(c.now.Add(-abandonedAfter))
	if u.pruneOnly { // its failure is not news, and must not delay the upkeep that follows the recovery
		s.nextPrune = c.now.Add(c.cfg.upkeepPeriod())
		if u.listed.Before(s.lateUntil) && s.lateUntil.Before(s.nextPrune) { // those parts may be what fills the store
			s.nextPrune = s.lateUntil
		}
		return
	}
	c.answer(u.requests, nil, cmp.Or(u.err, errOtherKeys))
	c.report(noteUpkeepFailed, s.err, u.err)
	s.err, s.next = u.err, c.now.Add(c.cfg.upkeepPeriod())
	switch {
	case u.err != nil || !s.dueSince.IsZero():
		limit := min(basePause, c.cfg.baseDelay(c.databaseBytes)/2) // of a standby that waits for a base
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
	if c.requests.waiting() {
		c.beginRound()
	}
}
