package backupactor

import (
	"cmp"
	"errors"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

var errChainLeft = errors.New("the member has left the chain")

// schedule is what the maintenance passes have found in the member's chain, and when the next one is due.
type schedule struct {
	// base is the newest base from which the chain's end can be restored, given the keys, or nil.
	base *continuous.Header
	// checked is when the listing that found it began.
	checked time.Time
	// latest is chainChecked.latest, and latestRetry the pause after it.
	latest      error
	latestRetry time.Duration
	// disowned makes the next round leave the chain, because the archive has become another cluster's.
	disowned bool
	// keptPartial is set once a base was kept from which the chain's end cannot be restored, until one succeeds.
	keptPartial bool
	// err is the failure of the last maintenance pass, and retry the pause after it.
	err   error
	retry time.Duration
	// next is when a maintenance pass begins at the latest, and nextBase when one may begin for a base.
	next, nextBase time.Time
	// nextListing is when one lists the member's chains in full again.
	nextListing time.Time
	// nextPrune is when one may begin again while segments fail.
	nextPrune time.Time
	// lateUntil is how long the last object of a failed base may still arrive.
	lateUntil time.Time
	// dueSince is when a standby found that a base is due, or that the unfinished ones had grown to so many parts.
	dueSince time.Time
	parts    int
}

// scheduleMaintenance follows a round.
func (c *core) scheduleMaintenance() {
	if c.maintenance != nil {
		c.completeBase()
	} else if c.stop == notStopping && !c.keysOutdated() && c.maintenanceDue() {
		c.beginMaintenance()
	}
}

func (c *core) maintenanceDue() bool {
	s, head := &c.schedule, c.last.head
	periodOver := !c.now.Before(s.next)
	if c.last.err != nil { // the store may be full, and then only pruning helps
		return periodOver && !c.now.Before(s.nextPrune) && !errors.Is(c.last.err, errUnencrypted) &&
			!errors.Is(c.last.err, continuous.ErrNotOwner) && len(c.search.joined) > 0
	}
	if head == nil {
		return false
	}
	mayLookForBase := (c.state == writing || !c.readable(s.base, head)) && !c.now.Before(s.nextBase)
	return periodOver || c.hasOwnKeys(head) && (c.requests.waiting() || mayLookForBase && c.baseDue(s.base, head))
}

// baseDue reports whether a chain with this newest base and head needs another base.
func (c *core) baseDue(base, head *continuous.Header) bool {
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

// takesBase decides whether a maintenance pass that has checked the chain takes a base. A standby leaves that to the
// writer for a while.
func (c *core) takesBase() bool {
	pass, s, parts := c.maintenance, &c.schedule, 0
	plaintext := len(c.keys.ids) == 0 && (pass.chain.Encrypted || encrypted(pass.chain.Head))
	if pass.pruneOnly || plaintext || !c.hasOwnKeys(pass.head) ||
		pass.requests == 0 && !c.baseDue(pass.newest, pass.head) {
		s.dueSince = time.Time{}
		return false
	}
	for _, n := range pass.chain.Unfinished {
		parts += n
	}
	if s.dueSince.IsZero() || parts > s.parts {
		s.dueSince = c.now
	}
	s.parts = parts
	return pass.writing || pass.requests > 0 || c.now.Sub(s.dueSince) >= c.cfg.baseDelay(c.databaseBytes)
}

// endMaintenance plans the next maintenance pass.
func (c *core) endMaintenance() {
	pass, s := c.maintenance, &c.schedule
	c.maintenance = nil
	c.seen.forget(c.now.Add(-abandonedAfter))
	if pass.pruneOnly { // its failure is not news, and must not delay the maintenance pass that follows the recovery
		s.nextPrune = c.now.Add(c.cfg.maintenancePeriod())
		if pass.listed.Before(s.lateUntil) && s.lateUntil.Before(s.nextPrune) { // those parts may be what fills the store
			s.nextPrune = s.lateUntil
		}
		return
	}
	c.respond(pass.requests, nil, cmp.Or(pass.err, errOtherKeys))
	c.report(noteMaintenanceFailed, s.err, pass.err)
	s.err, s.next = pass.err, c.now.Add(c.cfg.maintenancePeriod())
	switch {
	case pass.err != nil || !s.dueSince.IsZero():
		limit := min(basePause, c.cfg.baseDelay(c.databaseBytes)/2) // of a standby that waits for a base
		if pass.err != nil {
			limit = maintenanceInterval
		}
		s.retry = min(max(2*s.retry, c.cfg.FlushInterval), limit, c.cfg.BaseInterval)
		s.next, s.nextBase = c.now.Add(s.retry), c.now.Add(s.retry)
	case pass.base != nil:
		s.retry, s.nextBase = 0, c.now.Add(min(basePause, c.cfg.BaseInterval/2))
	default:
		s.retry = 0
	}
	c.scheduleLatestCheck()
	c.scheduleVanishedCheck()
	c.publish()
	if c.requests.waiting() {
		c.beginRound()
	}
}
