package member

import (
	"errors"
	"time"

	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
)

// The monitor counts ticks, not elapsed time, so that a pause of this process does not look like a partition.
//
// A member is behind when it has not applied an index that a quorum has confirmed, and either has no space to do so or
// has had the request timeout for it while another voter has applied it. Clients are better off elsewhere then. If all
// disks are full, nothing is committed that a majority lacks, and that majority keeps serving. If all members lag, the
// one that is furthest does.

const (
	// noSpaceTicks is how long a member without space may lack a confirmed index. It covers the way of the entries.
	noSpaceTicks = 2
	// slowQuorumTicks replace serving.QuorumLostTicks while raft has a leader. A round needs four messages to arrive, and
	// on a lossy or crowded link takes seconds while heartbeats still come. A client of a member that cannot answer its
	// leader is still sent away in time to renew a lease of 10 s.
	slowQuorumTicks = 20
	// leaderLostTicks without a leader end the streams that require one. They are the most that etcd waits.
	leaderLostTicks = 3 * serving.TicksPerElection
	// leaderLostTimeouts without a confirmation do the same while raft has a leader, in request timeouts.
	leaderLostTimeouts = 2
)

// contact is how long the quorum has been silent.
type contact struct {
	// term is that of the last confirmation, or of the last election that has ended.
	term proto.Term
	// unconfirmed counts the ticks since the last confirmation, except those that were excused by an election.
	unconfirmed, duringElection int
	// leaderless counts the unconfirmed ticks since raft last had a leader.
	leaderless int
}

// lag follows one confirmed index until it is applied.
type lag struct {
	// index is 0 while none is followed.
	index proto.Index
	ticks int
	// peerApplied says that another voter has applied it.
	peerApplied bool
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
		c.askQuorum()
	}
	c.checkLag()
	if _, ok := m.(observed); ok && c.facts.Raft.Leader != 0 {
		c.leaderKnown()
	}
}

func (c *core) askQuorum() {
	if !c.running[confirm] {
		c.running[confirm] = true
		c.emit(run{task: confirm, overdue: c.overdue()})
	}
}

// leaderKnown admits calls again as soon as a lost leader is back, as etcd does. The member stays degraded until it has
// applied a confirmed index, and does not wait for a tick to ask for one.
func (c *core) leaderKnown() {
	if c.contact.leaderless > 0 && c.readiness.QuorumLost && c.facts.Raft.DiskStalledTicks == 0 {
		c.contact.unconfirmed, c.lag = 0, lag{}
		c.regainQuorum(true)
	}
	c.contact.leaderless = 0
	if c.readiness.Degraded() && c.lag.index == 0 {
		c.askQuorum()
	}
}

func (c *core) regainQuorum(catchingUp bool) {
	c.readiness.QuorumLost, c.readiness.LeaderLost, c.readiness.CatchingUp = false, false, catchingUp
	c.emit(note{kind: noteQuorumRegained})
}

// confirmed takes the end of a read round. A member that was cut off stays degraded until it has applied that index.
func (c *core) confirmed(e ended) {
	raft, index, ok := c.facts.Raft, e.index, e.err == nil
	if errors.Is(e.err, raftactor.ErrTooManyRequests) { // overload says nothing about the quorum
		index, ok = raft.Commit, raft.Leader != 0
	}
	c.lag.peerApplied = c.lag.peerApplied || e.peerApplied != 0 && e.peerApplied == c.lag.index
	if !ok {
		return
	}
	c.contact = contact{term: raft.Term}
	if c.lag.index == 0 {
		c.lag = lag{index: index}
	}
	if c.readiness.QuorumLost {
		c.regainQuorum(index != 0)
	} else if index == 0 {
		c.readiness.CatchingUp = false // there is no index to wait for
	}
}

// countSilence runs at each tick. On slow disks an election takes several syncs: the votes, and then the new leader's
// first entry, before which it confirms nothing. That time does not count, up to the request timeout. Once this member
// has applied that entry, the silence before the election is excused too, within the same limit.
func (c *core) countSilence() {
	raft, silence, ticksMax := c.facts.Raft, &c.contact, slowQuorumTicks
	if raft.TermApplied && raft.Term > silence.term {
		if !c.readiness.QuorumLost {
			ticks := min(silence.unconfirmed, c.requestTicks()-silence.duringElection)
			silence.unconfirmed, silence.duringElection = silence.unconfirmed-ticks, silence.duringElection+ticks
		}
		silence.term = raft.Term
	}
	if raft.Leader == 0 || raft.DiskStalledTicks > 0 {
		ticksMax = serving.QuorumLostTicks
	}
	if silence.unconfirmed >= ticksMax && !c.readiness.QuorumLost {
		c.readiness.QuorumLost = true
		c.emit(note{kind: noteQuorumLost})
	}
	if c.readiness.QuorumLost {
		c.readiness.LeaderLost = silence.leaderless >= leaderLostTicks ||
			silence.unconfirmed >= leaderLostTimeouts*c.requestTicks()
		c.publish() // first, so that clients that check health reconnect elsewhere
		c.emit(shed{})
	}
	if (c.facts.SyncingVote || raft.Leader != 0 && raft.Term > silence.term) && silence.duringElection < c.requestTicks() {
		silence.duringElection++
		return
	}
	silence.unconfirmed++
	if raft.Leader == 0 {
		silence.leaderless++
	}
}

// overdue returns the followed index if it is overdue at the next tick and no other voter is known to have applied it.
func (c *core) overdue() proto.Index {
	if c.lag.peerApplied || c.lag.ticks+1 < c.requestTicks() {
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
	case l.ticks >= c.requestTicks() && l.peerApplied:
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
