package backupactor

import (
	"math"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// core makes every decision of the archive actor. It has no clock, I/O, goroutine or logger.
type core struct {
	cfg Settings
	facts
	out []effect

	state  state
	status status
	// newestIn is the chain of status.Revision, and keysDiffer is set while the status says that.
	newestIn   chainRef
	keysDiffer bool
	stop       stopStage
	// loggedAt is when a failure was last logged.
	loggedAt time.Time
	// recordedRetention is the last continuous.RunHeader.RetentionMillis that the member has seen, or 0.
	recordedRetention int64
	// policyConfirmed is the last moment at which the policy is known to have been the cluster's.
	policyConfirmed time.Time
	// keys are those of the present round. The member had applied the entry keysSince when it began to use them.
	keys      keyring
	keysSince proto.Index

	times applyTimes
	// confirming is set while the job confirm runs.
	confirming bool
	headClock  headClock
	// built is the last segment that this process has built, and drafted the period of the one that it is building.
	built   builtSegment
	drafted *period

	// bootstrap says how the data directory began, if that is known. origins has those of the series that were read.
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

// position is the member's place in its chain.
type position struct {
	// head is the last known segment of a chain that holds this member's history, or nil.
	head *continuous.Header
	// moved is when this member saw the head change, and checked when it last found it in the store.
	moved, checked time.Time
	// period is that of the head if this process has written it, or nil.
	period *period
	// storedOnce says that this process has appended the head at its first attempt.
	storedOnce bool
	// pending is the next segment. It is sent unchanged until the store has answered, so that a request that arrives
	// late cannot put other content under its name.
	pending *continuous.Object
	// lostRace is set from when another member has taken the next segment's name until the head has moved on.
	lostRace bool
	// damage is set if a maintenance pass has found that no base can make the chain restorable.
	damage error
}

type builtSegment struct {
	checksum string
	period   *period
}

// round is the work of one flush: a series of jobs that brings the member to the end of its chain, or extends it.
type round struct {
	// marks are the moments that the round covers.
	marks []continuous.RestorePoint
	// final is set if the round began after the stop.
	final bool
	// again is set if the next round was asked for meanwhile.
	again bool
	// backlog is set if work remains after the upload of the pending segment.
	backlog bool
	// candidate is the segment that is being compared with the WAL, and atEnd is set if a standby found none after it.
	candidate *continuous.Header
	atEnd     bool
}

type roundResult struct {
	head *continuous.Header
	// headTime is the monotonic time of the head's End.
	headTime time.Time
	err      error
}

func newCore(cfg Settings) *core {
	return &core{cfg: cfg, status: status{Report: backuphealth.Report{FlushInterval: cfg.FlushInterval}},
		bootstrap: cfg.Bootstrap,
		origins:   map[string]continuous.Origin{}, otherChains: otherChains{sameTimeline: map[string]bool{}},
		seen: seenObjects{}}
}

// handle takes a message and returns its effects, which are valid until the next one.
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

// armFlush keeps to multiples of the interval, so that lateness does not add up.
func (c *core) armFlush() {
	c.nextFlush = c.nextFlush.Add(c.cfg.FlushInterval)
	if !c.nextFlush.After(c.now) {
		c.nextFlush = c.now.Add(c.cfg.FlushInterval)
	}
	c.emit(arm{flushTimer, c.nextFlush.Sub(c.now)})
}

// beginRound begins a round now, or after the one that is under way.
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
		if c.state == writing { // a standby may join again beyond the damage, where the writer goes on
			c.search.broken = refOf(c.chain.head)
		}
		c.lose(c.chain.damage)
	case len(c.keys.ids) == 0 && c.chain.head != nil && encrypted(c.chain.head): // it had another member's keys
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

// continueRound takes the result of a round's job. The steps that all states share are here.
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

// endRound ends the round until the next flush, and repeatRound begins the next one at once.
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

// neededAfter returns the index after which the WAL is needed to check and continue the chain.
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

// report counts a failure, and logs the first, then one a minute, and the recovery.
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
