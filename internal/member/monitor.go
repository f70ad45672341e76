package member

import (
	"errors"
	"time"

	"troupe/internal/serving"
	"troupe/proto"
	"troupe/raftactor"
)

// The monitor counts ticks, not elapsed time, so that a pause of this process does not look like a partition.
//
// A member is behind when it has not applied an index that a quorum has confirmed, and either has no space to do so or
// has had the request timeout for it while another voter has applied it. Clients are better off elsewhere then. If all
// disks are full, nothing is committed that a majority lacks, and that majority keeps serving. If all members lag, the
// one that is furthest does.

// noSpaceTicks is how long a member without space may lack a confirmed index. It covers the way of the entries.
const noSpaceTicks = 2

// contact is how long the quorum has been silent.
type contact struct {
	// term is that of the last confirmation.
	term proto.Term
	// unconfirmed counts the ticks since then, except those that were excused by an election.
	unconfirmed, excused int
}

// lag follows one confirmed index until it is applied.
type lag struct {
	// index is 0 while none is followed.
	index proto.Index
	ticks int
	// outrun says that another voter has applied it.
	outrun bool
	// late says that this index has put the member behind. Only a later one can show that it has recovered.
	late bool
}

func isTick(m message) bool {
	d, ok := m.(due)
	return ok && d.kind == tickTimer
}

func (c *core) tick() time.Duration {
	return max(c.cfg.Election/serving.TicksPerElection, time.Millisecond)
}

func (c *core) armTick() { c.emit(arm{timer{kind: tickTimer}, c.tick()}) }

func (c *core) requestTicks() int { return int(c.cfg.RequestTimeout / c.tick()) }

// monitor decides whether a ready member is in contact with a quorum and keeps up with it.
func (c *core) monitor(m message) {
	if e, ok := m.(ended); ok && e.task == confirm {
		c.confirmed(e)
	}
	if isTick(m) {
		c.armTick()
		c.countSilence()
		c.lag.ticks++
		if !c.running[confirm] {
			c.running[confirm] = true
			c.emit(run{task: confirm, overdue: c.overdue()})
		}
	}
	c.checkLag()
}

// confirmed takes the end of a read round. A member that was cut off stays degraded until it has applied that index.
func (c *core) confirmed(e ended) {
	raft, index, ok := c.facts.Raft, e.index, e.err == nil
	if errors.Is(e.err, raftactor.ErrTooManyRequests) { // overload says nothing about the quorum
		index, ok = raft.Commit, raft.Leader != 0
	}
	c.lag.outrun = c.lag.outrun || e.outrun != 0 && e.outrun == c.lag.index
	if !ok {
		return
	}
	c.contact = contact{term: raft.Term}
	if c.lag.index == 0 {
		c.lag = lag{index: index}
	}
	if c.readiness.QuorumLost {
		c.readiness.QuorumLost, c.readiness.CatchingUp = false, index != 0
		c.emit(note{kind: noteQuorumRegained})
	}
}

// countSilence runs at each tick. On slow disks an election takes several syncs: the votes, and then the new leader's
// first entry, before which it confirms nothing. That time does not count, up to the request timeout.
func (c *core) countSilence() {
	if c.contact.unconfirmed >= serving.QuorumLostTicks {
		if !c.readiness.QuorumLost {
			c.readiness.QuorumLost = true
			c.emit(note{kind: noteQuorumLost})
		}
		c.publish() // first, so that clients that check health reconnect elsewhere
		c.emit(shed{c.contact.unconfirmed})
	}
	raft := c.facts.Raft
	if (c.facts.SyncingVote || raft.Leader != 0 && raft.Term > c.contact.term) && c.contact.excused < c.requestTicks() {
		c.contact.excused++
	} else {
		c.contact.unconfirmed++
	}
}

// overdue returns the followed index if it is overdue at the next tick and no other voter is known to have applied it.
func (c *core) overdue() proto.Index {
	if c.lag.outrun || c.lag.ticks+1 < c.requestTicks() {
		return 0
	}
	return c.lag.index
}

// checkLag decides whether the member is behind.
func (c *core) checkLag() {
	l, f := &c.lag, &c.facts
	switch {
	case l.index == 0:
	case f.Applied >= l.index || !f.Members.HasOtherVoters(f.Raft.Member):
		if !l.late {
			c.keepUp()
		}
		*l = lag{}
	case l.ticks >= c.requestTicks() && l.outrun:
		c.fallBehind(noteSlowApply)
	case l.ticks >= noSpaceTicks && (f.Raft.LogFull && f.Raft.Commit < l.index || f.DatabaseBlocked):
		c.fallBehind(noteDiskFull)
	}
}

func (c *core) fallBehind(reason noteKind) {
	if !c.readiness.Behind {
		c.emit(note{kind: reason})
	}
	c.lag.late, c.readiness.Behind = true, true
}

func (c *core) keepUp() {
	if c.readiness.Behind {
		c.emit(note{kind: noteCaughtUp})
	}
	c.readiness.Behind, c.readiness.CatchingUp = false, false
}
