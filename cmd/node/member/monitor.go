package member

import (
	"errors"
	"time"

	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
)

// The monitor checks that a ready member is in contact with a quorum, and keeps up with it. It counts ticks, not
// elapsed time, so that a pause of this process does not look like a network partition.
//
// A member that is behind sends its clients to other members. It is behind if it has not applied an index that a quorum
// has confirmed, and one of these is true:
//
//   - The member's disk has no space for applying the index.
//   - The request timeout has passed, and another voter has applied the index.
//
// Neither rule makes all members send their clients away. If all disks are full, only entries that a majority has
// stored are committed, and that majority keeps serving. If all members are slow, the member that has applied the most
// keeps serving.

const (
	// noSpaceTicks is for how many ticks a member with a full disk may fail to apply an index that a quorum has confirmed.
	// After that, the member counts as behind, and sends its clients to other members. The delay allows for the time that
	// the entries need to arrive.
	noSpaceTicks = 2
	// slowQuorumTicks is the number of ticks without a successful ReadIndex round after which the quorum counts as lost,
	// while raft knows a leader. Without a leader, or while the WAL's disk is stalled, the shorter serving.QuorumLostTicks
	// applies.
	//
	// A ReadIndex round needs four messages, and can take seconds on a lossy or congested link while heartbeats still
	// arrive. The limit is short enough for a member that cannot reach its leader to send a client away in time to renew a
	// lease of 10 s.
	slowQuorumTicks = 20
	// leaderLostTicks is the number of ticks without a leader after which the streams that require a leader end. It is the
	// longest that etcd waits.
	leaderLostTicks = 3 * serving.TicksPerElection
	// leaderLostTimeouts is the number of request timeouts without a confirmation after which the streams that require a
	// leader end, even though raft still knows a leader.
	leaderLostTimeouts = 2
)

// contact tracks how long the member has gone without a confirmation, which is a successful ReadIndex round.
type contact struct {
	// term is the raft term of the last confirmation, or of the last election that has ended.
	term proto.Term
	// unconfirmed counts the ticks since the last confirmation. Ticks that countSilence attributes to an election are
	// counted in duringElection instead.
	unconfirmed, duringElection int
	// leaderless counts those ticks in unconfirmed that have passed since raft last knew a leader.
	leaderless int
}

// lag tracks one index that a quorum has confirmed, until this member has applied it.
type lag struct {
	// index is 0 while no index is tracked.
	index proto.Index
	ticks int
	// peerApplied is true if another voter is known to have applied index.
	peerApplied bool
	// late is true if the member has been declared behind because of index. The member recovers only when it applies a
	// later index in time.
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

// leaderKnown is called in each turn in which raft knows a leader. If the quorum was lost for lack of a leader, the
// member admits calls again at once, as etcd does, unless its WAL's disk is stalled. It stays in the state Degraded
// until it has applied an index that a ReadIndex round has confirmed, so leaderKnown asks for such an index without
// waiting for the next tick.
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

// confirmed handles the result of a ReadIndex round. A member that had lost the quorum regains it, but stays degraded
// until it has applied the confirmed index.
func (c *core) confirmed(e ended) {
	raft, index, ok := c.facts.Raft, e.index, e.err == nil
	if errors.Is(e.err, raftactor.ErrTooManyRequests) { // an overloaded member may still have a quorum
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

// countSilence runs at each tick. It counts the ticks without a successful ReadIndex round, and declares the quorum
// lost when there are too many.
//
// An election must not look like a lost quorum. On slow disks it takes several syncs: first the votes, and then the new
// leader's first entry, before which the leader confirms no read. So these ticks are not counted, up to the request
// timeout in total. Once this member has applied the new leader's first entry, the ticks before the election are
// deducted too, within the same limit.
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
		c.publish() // before shed, so that clients with health checks reconnect to another member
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

// overdue returns an index that this member is late to apply, or 0. The next check of the quorum (the task confirm)
// asks the other voters whether they have applied that index. The index is lag.index, which a quorum has confirmed. It
// is returned if it will have been unapplied for the request timeout at the next tick, and no other voter is known to
// have applied it.
func (c *core) overdue() proto.Index {
	if c.lag.peerApplied || c.lag.ticks+1 < c.requestTicks() {
		return 0
	}
	return c.lag.index
}

// checkLag decides whether the member has fallen behind the cluster, or has caught up again.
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
