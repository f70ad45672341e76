package raftcore

import (
	"errors"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
)

// What each role does with proposals and reads. A leader appends; a follower forwards, except what is bound to
// a term; a member that knows no leader keeps them until there is one, or until the request timeout.

// onPropose takes a proposal or refuses it.
func (c *Core) onPropose(m *Propose) {
	m.use = useOf(m)
	switch {
	case c.stalled():
		c.refuse(m, rafterr.ErrDiskStalled)
	case len(m.Entry.GetData()) > limits.EntryBytesMax: // a membership change; prepare has checked requests
		c.refuse(m, rafterr.ErrRequestTooLarge)
	case m.change != nil:
		c.onChangeMembers(m)
	case c.proposals.full(m, c.cfg.Bytes.Pending()) || c.applyTooFarBehind(m):
		c.refuse(m, rafterr.ErrTooManyRequests)
	default:
		switch err := c.roomError(m); {
		case err == nil:
			c.proposals.add(m, c.now, c.now+c.cfg.RequestTicks)
		case !c.room.Full && m.Term == 0:
			c.proposals.keep(m, c.now, c.now+c.cfg.RequestTicks)
			c.awaitingRoom.own = append(c.awaitingRoom.own, m)
		default:
			c.refuse(m, err)
		}
	}
}

// applyTooFarBehind reports whether the entries that wait for apply forbid a proposal. After one slow sync, all writes
// that the gateway has let in are committed together. That backlog is bounded, and must not make the next ones fail.
func (c *Core) applyTooFarBehind(m *Propose) bool {
	allowed := GapMax(m.Request, c.cfg.Priority)
	if m.Tracked {
		allowed += limits.ApplyGapTracked
	}
	return m.Term == 0 && c.gap() > allowed
}

// GapMax is how far apply may be behind for a request to be taken.
func GapMax(r *etcdserverpb.InternalRaftRequest, priority bool) uint64 {
	if priority && r.GetLeaseRevoke() != nil {
		return limits.ApplyGapPriorityMax
	}
	return limits.ApplyGapMax
}

// gap is the number of committed entries that do not count as applied yet.
func (c *Core) gap() uint64 {
	if commit := c.hard.GetCommit(); commit > uint64(c.consumed) {
		return commit - uint64(c.consumed)
	}
	return 0
}

// refuse answers a proposal with an error. Changes of the membership are not counted among the proposals, as by etcd.
func (c *Core) refuse(m *Propose, err error) {
	if m.change == nil {
		c.tally.FailedProposals++
	}
	c.emit(Refuse{m.Answer, err})
}

// fail ends a proposal that was taken.
func (c *Core) fail(m *Propose, err error) {
	c.proposals.drop(m)
	c.refuse(m, err)
}

// stepProposals gives raft all proposals that wait, as one message, so that they become one append.
func (c *Core) stepProposals() {
	c.admitAwaiting()
	if len(c.proposals.queued) == 0 && len(c.changes.waiting) == 0 && len(c.forwarded.waiting) == 0 {
		return
	}
	status := c.node.BasicStatus()
	leads := status.RaftState == raft.StateLeader
	if leads && !c.leads() {
		return // elected in this turn: they are proposed behind the term's first entry, in the next one
	}
	c.refuseOutOfTerm(leads, status.HardState.GetTerm())
	if status.Lead == raft.None || c.handsOver(&status) || !leads && !c.talksTo(status.Lead) {
		return
	}
	leaderTerm := proto.Term(0)
	if leads {
		leaderTerm = proto.Term(status.GetTerm())
	} else {
		c.forwardMarked(&status)
	}
	entries := c.takeForwarded(leaderTerm)
	if leads == c.leads() {
		c.queueChange()
	}
	for _, m := range c.proposals.queued {
		entries = append(entries, m.Entry)
	}
	if len(entries) == 0 {
		return
	}
	member := uint64(c.cfg.Member)
	err := c.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &member, Entries: entries})
	for _, m := range c.proposals.queued {
		if err != nil {
			c.fail(m, dropError(err))
		}
		m.noteAttempt(leaderTerm) // raft has its own copy
	}
	c.proposals.clearQueue()
}

// dropError is why raft would not take proposals: as a leader it has more uncommitted bytes than it may have.
func dropError(err error) error {
	if errors.Is(err, raft.ErrProposalDropped) {
		return rafterr.ErrTooManyRequests
	}
	return err
}

// refuseOutOfTerm keeps of the queue what may be proposed now. What is bound to a term is proposed in that term by a
// leader or not at all (rule 4.8): the entry itself carries no term, so here is the only place to check.
func (c *Core) refuseOutOfTerm(leads bool, term uint64) {
	kept := c.proposals.queued[:0]
	c.proposals.queuedBytes = 0
	for _, m := range c.proposals.queued {
		switch {
		case m.done: // swept while there was no leader
		case m.Term != 0 && (!leads || uint64(m.Term) != term):
			c.fail(m, rafterr.ErrNotLeader)
		case m.abandoned():
			c.dropAbandoned(m)
		default:
			kept = append(kept, m)
			c.proposals.queuedBytes += int64(logentry.Bytes(m.Entry))
		}
	}
	clear(c.proposals.queued[len(kept):])
	c.proposals.queued = kept
}

// sweep fails what has waited for the request timeout. Raft drops and replaces entries without a word, so this is the
// only answer some proposals get. It says that the outcome is unknown.
func (c *Core) sweep() {
	for m := c.proposals.oldest(); m != nil && m.deadline <= c.now; m = c.proposals.oldest() {
		c.fail(m, c.lateError(m))
	}
	c.changes.forget()
	c.sweepForwarded()
	c.endTransfers(0)
	gone := c.reads.expire(c.now - c.cfg.RequestTicks)
	if firstCounted(gone) != nil {
		c.tally.SlowReads++
	}
	if len(gone) > 0 {
		c.emit(RespondToReads{reads: gone, err: c.timeoutError(gone[0].since)})
	}
}

// lateError is the answer to a proposal that has waited for the request timeout. One that still has its entry will
// never be applied; etcd lets the deadline of such a request pass in its caller, and a promotion say that nobody leads.
func (c *Core) lateError(m *Propose) error {
	switch {
	case m.Entry == nil:
		return c.timeoutError(m.since)
	case m.change != nil && m.change.Promotes && c.leader == 0:
		return rafterr.ErrNoLeader
	}
	return rafterr.ErrNeverProposed
}

// timeoutError names the likely reason: the leader changed while the request was under way.
func (c *Core) timeoutError(since int) error {
	if c.electedAt > since && since > c.electedAt-2*c.cfg.ElectionTicks {
		return rafterr.ErrTimeoutLeaderFail
	}
	return rafterr.ErrTimeout
}
