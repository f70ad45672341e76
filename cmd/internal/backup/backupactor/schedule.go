package backupactor

import (
	"cmp"
	"errors"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

var errChainLeft = errors.New("the member has left the chain")

// schedule has the results of the earlier maintenance passes on the member's chain, and the times at which the next
// pass is due.
type schedule struct {
	// base is the newest base backup from which the end of the chain can be restored, given the keys to decrypt it. It
	// is nil if there is none.
	base *continuous.Header
	// checked is when the listing of the chain began from which base was determined.
	checked time.Time
	// latest is the last error of checkLatest, or nil if the backup's latest restore point can be restored and is on
	// this chain's timeline. latestRetry is the current delay until a failed check is repeated.
	latest      error
	latestRetry time.Duration
	// disowned is set if another cluster has become the owner of the backup. The next round then leaves the chain.
	disowned bool
	// keptPartial is set once the member has kept a base backup from which the end of the chain cannot be restored.
	// Further such base backups are discarded. A successful base backup clears the flag.
	keptPartial bool
	// err is the error of the last maintenance pass, or nil. retry is the current delay before a pass is repeated.
	err   error
	retry time.Duration
	// next is when the next periodic maintenance pass is due. nextBase is the earliest time at which a pass may begin
	// ahead of that, because a base backup is due.
	next, nextBase time.Time
	// nextListing is when a maintenance pass next lists all of the member's chains in full, to detect vanished restore
	// points.
	nextListing time.Time
	// nextPrune is the earliest time for the next maintenance pass while rounds are failing. Such a pass only prunes.
	nextPrune time.Time
	// lateUntil is the time until which a failed upload of a base backup's last object may still take effect.
	lateUntil time.Time
	// dueSince is when a standby began to wait for another member to take a base backup that is due. parts is the
	// number of parts of unfinished base backups in the last listing. If that number grows, another member is
	// uploading, and the wait begins again.
	dueSince time.Time
	parts    int
}

// scheduleMaintenance runs after each round, which is one cycle of uploading or following segments. If a maintenance
// pass (check, base backup and pruning) is running, it tries to complete a base backup that waits for the chain's
// segments to reach its raft index. Otherwise it begins a pass if one is due.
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
	if c.last.err != nil { // the round may have failed because the object store is full, and then only pruning helps
		return periodOver && !c.now.Before(s.nextPrune) && !errors.Is(c.last.err, errUnencrypted) &&
			!errors.Is(c.last.err, continuous.ErrNotOwner) && len(c.search.joined) > 0
	}
	if head == nil {
		return false
	}
	mayLookForBase := (c.state == writing || !c.readable(s.base, head)) && !c.now.Before(s.nextBase)
	return periodOver || c.hasOwnKeys(head) && (c.requests.waiting() || mayLookForBase && c.baseDue(s.base, head))
}

// baseDue reports whether a chain needs a new base backup. base is the chain's newest base backup or nil, and head is
// its last segment.
func (c *core) baseDue(base, head *continuous.Header) bool {
	if !c.readable(base, head) || !c.hasOwnKeys(base) {
		return true
	}
	age := c.baseAge(base, c.elapsed())
	if _, known := base.Base.Elapsed(); !known {
		// The base backup records no elapsed time, so consult the wall clock too. If a wrong clock makes the next base
		// backup come too early, nothing is lost.
		age = max(age, c.now.Add(c.wallOffset).Sub(base.Base.At.Time).Abs())
	}
	return age >= c.cfg.BaseInterval ||
		head.Segment.LogBytes-base.Base.LogBytes > max(baseLogBytes, baseLogFactor*c.databaseBytes)
}

// takesBase decides whether the maintenance pass takes a base backup after it has checked the chain. The writer takes a
// due base backup at once, and any member takes a requested one at once. A standby takes a due base backup only after
// baseDelay, so that the writer can take it first. No base backup is taken if the pass only prunes, if the chain's last
// segment has other encryption keys than the member, or if the member has no keys and the chain is encrypted.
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

// endMaintenance ends the maintenance pass, reports its result, and schedules the next pass.
func (c *core) endMaintenance() {
	pass, s := c.maintenance, &c.schedule
	c.maintenance = nil
	c.seen.forget(c.now.Add(-abandonedAfter))
	if pass.pruneOnly {
		// The failing rounds are reported already, so a failure of this pass is not. Nor may this pass delay the full
		// pass that follows once rounds succeed again.
		s.nextPrune = c.now.Add(c.cfg.maintenancePeriod())
		if pass.listed.Before(s.lateUntil) && s.lateUntil.Before(s.nextPrune) {
			// The parts of a failed base backup may be what fills the object store, so prune as soon as they may be
			// deleted.
			s.nextPrune = s.lateUntil
		}
		return
	}
	c.respond(pass.requests, nil, cmp.Or(pass.err, errOtherKeys))
	c.report(noteMaintenanceFailed, s.err, pass.err)
	s.err, s.next = pass.err, c.now.Add(c.cfg.maintenancePeriod())
	switch {
	case pass.err != nil || !s.dueSince.IsZero():
		limit := min(basePause, c.cfg.baseDelay(c.databaseBytes)/2) // for a standby that waits for a base backup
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
