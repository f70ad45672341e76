package backupactor

import (
	"math"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// core makes every decision of the continuous backup actor. It has no clock, I/O, goroutine or logger: it takes
// messages and returns effects.
type core struct {
	cfg Settings
	facts
	out []effect

	state  state
	status status
	// newestIn is the chain that holds the newest restore point, status.Revision. keysDiffer is set while the chain's
	// writer uses other encryption keys than this member, so that the difference is logged only once.
	newestIn   chainRef
	keysDiffer bool
	stop       stopStage
	// loggedAt is when a failure was last logged.
	loggedAt time.Time
	// recordedRetention is the last continuous.RunHeader.RetentionMillis that the member has seen, or 0.
	recordedRetention int64
	// policyConfirmed is when the last successful quorum check began. The member has applied every change of the backup
	// policy that was committed before that time.
	policyConfirmed time.Time
	// keys are the encryption keys of the current round. keysSince is the member's applied index at the time when it
	// began to use them.
	keys      keyring
	keysSince proto.Index

	times applyTimes
	// confirming is set while the job confirm runs.
	confirming bool
	headClock  headClock
	// built identifies the last segment that this process has built. drafted is the period (see applyTimes) of the
	// segment that is being built.
	built   builtSegment
	drafted *period

	// bootstrap is how the data directory was created, for example empty or by a restore, or "" if that is unknown.
	// origins records how each series (a succession of backup chains) began, by series ID, for the series whose headers
	// the member has read.
	bootstrap   continuous.OriginKind
	origins     map[string]continuous.Origin
	otherChains otherChains

	nextFlush time.Time
	// round is nil between two rounds, and last is how the previous one ended.
	round *round
	last  roundResult

	chain    position
	search   search
	schedule schedule
	// maintenance is nil between two maintenance passes.
	maintenance *maintenance
	seen        seenObjects
	requests    requests
	past        past
}

// position is the member's state in the chain that it writes or follows.
type position struct {
	// head is the header of the chain's last known segment. It is nil while the member has no chain.
	head *continuous.Header
	// moved is when this member last saw the head change. checked is when it last found the head in the object store.
	moved, checked time.Time
	// period is the period (see applyTimes) in which this process wrote the head. It is nil if another process wrote
	// the head.
	period *period
	// storedOnce is set if this process uploaded the head at the first attempt, so that no retry can have put the same
	// segment into another object store.
	storedOnce bool
	// pending is the next segment, from when it is built until the object store has accepted or rejected it. Each retry
	// sends the same bytes. An earlier request that timed out may still arrive, and must not store different content
	// under the segment's name.
	pending *continuous.Object
	// lostRace is set when an upload finds that the next segment's name is already taken, usually by another member. It
	// is cleared when the head advances.
	lostRace bool
	// damage is set if a maintenance pass has found a fault in the chain that no new base backup can repair. The next
	// round then leaves the chain.
	damage error
}

type builtSegment struct {
	checksum string
	period   *period
}

// round is one cycle of the backup's work, which normally runs once in each flush interval. It is a sequence of jobs
// with which the member searches for its chain of log segments, reads up to the end of that chain, or appends a segment
// to it.
type round struct {
	// marks is a copy of applyTimes.marks from when the round began. The round backs up the entries up to the last of
	// these restore points.
	marks []continuous.RestorePoint
	// final is set if the round began after the actor was asked to stop.
	final bool
	// again is set if another round was requested while this round was running.
	again bool
	// backlog is set if work remains after the upload of the pending segment.
	backlog bool
	// candidate is the segment that is being compared with the WAL. atEnd is set if a standby has read up to the
	// chain's last segment in this round.
	candidate *continuous.Header
	atEnd     bool
}

type roundResult struct {
	head *continuous.Header
	// headTime is head.Segment.End.Time, converted to this member's monotonic clock.
	headTime time.Time
	err      error
}

func newCore(cfg Settings) *core {
	return &core{cfg: cfg, status: status{Report: backuphealth.Report{FlushInterval: cfg.FlushInterval}},
		bootstrap: cfg.Bootstrap,
		origins:   map[string]continuous.Origin{}, otherChains: otherChains{sameTimeline: map[string]bool{}},
		seen: seenObjects{}}
}

// handle processes one message and returns the resulting effects. The returned slice is valid only until the next call.
func (c *core) handle(f facts, m message) []effect {
	c.facts, c.out = f, c.out[:0]
	c.times.setClock(c.now, c.wallOffset)
	if c.keysOutdated() {
		c.abandonMaintenance(errKeysChanged)
	}
	switch m := m.(type) {
	case started:
		c.nextFlush = c.now
		c.armFlush()
		c.confirmQuorum()
		c.recordOrigin()
	case applied:
		c.times.add(continuous.RestorePoint(m))
	case confirmed:
		c.onConfirmed(m)
	case originSaved:
		if m.err != nil {
			c.emit(note{kind: noteOriginNotSaved, err: m.err})
		}
	case memorySaved:
		c.onMemorySaved(m.err)
	case flush:
		c.confirmQuorum()
		c.beginRound()
	case finish:
		c.beginStop()
	case takeBase:
		c.onBaseRequested()
	case due:
		c.onTimer(m.timer)
	case copyReleased:
	case chainChecked, databaseCopied, baseUploaded, baseDiscarded, pruned, oldChainsChecked:
		c.continueMaintenance(m)
	default:
		c.continueRound(m)
	}
	return c.out
}

func (c *core) emit(e effect) { c.out = append(c.out, e) }

func (c *core) onTimer(t timer) {
	switch {
	case t == stopTimer:
		c.endStop()
	case t == flushTimer && c.stop == notStopping:
		c.armFlush()
		c.beginRound()
	case t == searchTimer && c.stop == notStopping:
		c.beginRound()
	case t == confirmTimer:
		c.confirmQuorum()
	case t == copyTimer:
		c.checkCopy()
	case t == chainTimer:
		c.checkChainWait()
	}
}

// armFlush sets the timer for the next round, the periodic cycle that uploads or follows log segments. It counts the
// flush interval from when the previous round was due, so that delays do not add up. If the next round would be due
// already, it counts from now.
func (c *core) armFlush() {
	c.nextFlush = c.nextFlush.Add(c.cfg.FlushInterval)
	if !c.nextFlush.After(c.now) {
		c.nextFlush = c.now.Add(c.cfg.FlushInterval)
	}
	c.emit(arm{flushTimer, c.nextFlush.Sub(c.now)})
}

// beginRound begins a round. If a round is already running, it asks for another round after that one.
func (c *core) beginRound() {
	if c.round != nil {
		c.round.again = true
		return
	}
	if c.stop == stopped || c.stop == notStopping && !c.ready {
		return
	}
	c.round = &round{marks: slices.Clone(c.times.marks), final: c.stop == stopping}
	c.adoptKeys()
	switch {
	case c.schedule.disowned:
		c.forgetRestorable()
		c.leave("the backup was transferred to another cluster")
	case c.chain.damage != nil:
		if c.state == writing {
			// Only the writer marks the chain as broken. A standby may join the chain again after the corrupt object,
			// if the writer keeps appending to it.
			c.search.broken = refOf(c.chain.head)
		}
		c.lose(c.chain.damage)
	case len(c.keys.ids) == 0 && c.chain.head != nil && encrypted(c.chain.head):
		// The member has no keys of its own, and the keys that it used for this chain were another member's.
		c.refusePlaintext(c.chain.head.Chain())
	case c.chain.pending != nil:
		c.round.backlog = true
		c.uploadPending()
	case c.otherChainsDue():
		c.checkOtherChains()
	default:
		c.inState(roundBegan{})
	}
}

// continueRound handles the result of a job of the current round, the periodic cycle that uploads or follows log
// segments. It handles the results that are common to all states (searching, standby and writing) itself, and passes
// the others to the handler of the current state.
func (c *core) continueRound(m message) {
	switch m := m.(type) {
	case caughtUp:
		c.caughtUp(m.err)
	case otherChainsRead:
		if c.state == searching {
			c.searching(m)
		} else {
			c.onOtherChainsRead(m)
		}
	case walCompared:
		if len(c.otherChains.unchecked) > 0 {
			c.onSeriesCompared(m)
		} else {
			c.inState(comparisonOf(m))
		}
	case headChecked:
		c.onHeadChecked(m.err)
	case segmentUploaded:
		c.onUploaded(m.err)
	case chainListSaved:
		if m.err != nil {
			c.emit(note{kind: noteChainListNotSaved, err: m.err})
		}
		c.repeatRound()
	default:
		c.inState(m)
	}
}

func (c *core) inState(m message) {
	switch c.state {
	case searching:
		c.searching(m)
	case standby:
		c.standby(m)
	case writing:
		c.writing(m)
	}
}

// endRound ends the round with the result err. The next round normally begins at the next flush. repeatRound ends the
// round, and begins the next round at once.
func (c *core) endRound(err error) { c.closeRound(false, err) }
func (c *core) repeatRound()       { c.closeRound(true, nil) }

func (c *core) closeRound(more bool, err error) {
	r, before := c.round, c.last
	c.round, c.last = nil, roundResult{head: c.chain.head, err: err}
	c.emit(retain{c.neededAfter()})
	c.report(noteRoundFailed, before.err, err)
	c.enter(c.nextState())
	if head := c.chain.head; head != nil {
		c.last.headTime = c.headTime()
		c.times.trim(head.Segment.Last)
	}
	c.refuseRequests()
	c.scheduleMaintenance()
	c.publish()
	switch {
	case c.stop == stopping:
		c.continueStop(r.final && !more)
	case err == nil && (more || r.again):
		c.beginRound()
	}
}

func (c *core) nextState() state {
	switch head := c.chain.head; {
	case head == nil:
		return searching
	case !c.chain.lostRace && head.Member == c.cfg.Member.String() && !head.Segment.Final:
		return writing
	}
	return standby
}

func (c *core) enter(s state) {
	if s == c.state {
		return
	}
	c.state = s
	c.emit(entered{s})
	if s == writing {
		c.emit(note{kind: noteWriting, chain: c.chain.head.Chain()})
		c.schedule.nextBase = time.Time{}
	}
}

// neededAfter returns the index after which the WAL must keep its entries, so that the member can compare the chain
// with the WAL and continue the chain.
func (c *core) neededAfter() proto.Index {
	h := c.chain.head
	if h == nil && c.chain.pending != nil {
		h = c.chain.pending.Header
	}
	switch {
	case h != nil:
		return max(1, h.Segment.Anchor.Index) - 1
	case c.search.owner != "" && len(c.search.joined) == 0:
		return math.MaxUint64
	}
	return 0
}

// report counts and logs the result err of an attempt. before is the result of the previous attempt. Every failure is
// counted. The first failure in a row is logged, and further failures at most once a minute. A success after a failure
// is logged as a recovery.
func (c *core) report(kind noteKind, before, err error) {
	switch {
	case err != nil:
		c.emit(count{failures: 1})
		if before == nil || c.now.Sub(c.loggedAt) >= logInterval {
			c.loggedAt = c.now
			c.emit(note{kind: kind, err: err})
		}
	case before != nil:
		c.emit(note{kind: noteRecovered})
	}
}
