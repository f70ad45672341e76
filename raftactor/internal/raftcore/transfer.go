package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/rafterr"
)

// transfers are the requests to hand leadership over that wait for their end. Raft begins a transfer and gives it up
// after an election timeout without a word; whoever asked sees it in who leads, or not at all.
type transfers struct {
	waiting []*Transfer
	// spaceAt and spaceTerm are the tick and term of the last attempt of stepDownForSpace, and spacePause the number of
	// ticks until an attempt in another term.
	spaceAt, spacePause int
	spaceTerm           proto.Term
}

// handOverRetryElections is the time between attempts in one term, in election timeouts. Proposals wait during the
// first of them.
const handOverRetryElections = 3

// onTransfer begins a transfer or refuses it. Handing over to oneself is done already.
func (c *Core) onTransfer(m *Transfer) {
	if m.ToSuccessor {
		m.To = c.successor()
	}
	to := c.members.Member(m.To)
	switch {
	case !c.leads():
		c.emit(AnswerTransfer{m.Answer, rafterr.ErrNotLeader})
	case to == nil || to.IsLearner:
		c.emit(AnswerTransfer{m.Answer, rafterr.ErrBadTransferee})
	case m.To == c.cfg.Member:
		c.emit(AnswerTransfer{m.Answer, nil})
	case len(c.transfers.waiting) >= limits.TransfersWaitingMax:
		c.emit(AnswerTransfer{m.Answer, rafterr.ErrTooManyRequests})
	default:
		m.deadline = c.now + c.cfg.RequestTicks
		c.transfers.waiting = append(c.transfers.waiting, m)
		c.node.TransferLeader(uint64(m.To))
	}
}

// endTransfers answers the transfers to the member that leads now, and those that have waited for the request timeout.
func (c *Core) endTransfers(leader proto.MemberID) {
	c.transfers.waiting = slices.DeleteFunc(c.transfers.waiting, func(m *Transfer) bool {
		switch {
		case m.To == leader, m.ToSuccessor && leader != 0 && leader != c.cfg.Member:
			c.emit(AnswerTransfer{m.Answer, nil})
		case m.ToSuccessor && c.gone(m.To):
			c.emit(AnswerTransfer{m.Answer, rafterr.ErrBadTransferee})
		case m.deadline <= c.now:
			c.emit(AnswerTransfer{m.Answer, rafterr.ErrTransferTimeout})
		default:
			return false
		}
		return true
	})
}

// handLeadershipOver asks the successor to take over. Nothing happens while a transfer is under way.
func (c *Core) handLeadershipOver() {
	if to := c.successor(); to != 0 && c.node.BasicStatus().LeadTransferee == raft.None {
		c.node.TransferLeader(uint64(to))
	}
}

// stepDownForSpace hands leadership over while this member's disk is full, which would otherwise stop the writes of the
// whole cluster, and another voter's is sound. The pause doubles each time leadership comes back: a peer may not report
// its disk, and each new leader extends every lease.
func (c *Core) stepDownForSpace() {
	t := &c.transfers
	switch {
	case !c.diskFull():
		t.spacePause, t.spaceTerm = 0, 0
	case !c.leads() || !c.fitToLead(c.successor()):
	case c.term != t.spaceTerm && c.now >= t.spaceAt+t.spacePause:
		t.spaceAt, t.spaceTerm, t.spacePause = c.now, c.term, max(2*t.spacePause, c.cfg.RequestTicks)
		c.handLeadershipOver()
	case c.term == t.spaceTerm && c.now >= t.spaceAt+handOverRetryElections*c.cfg.ElectionTicks:
		t.spaceAt = c.now // the successor did not catch up in time
		c.handLeadershipOver()
	}
}

// successor returns the live voter that has most of the log, 0 if there is none. Those with a state machine come
// first, among them those with a sound disk, and among them the healthy ones of highest priority.
func (c *Core) successor() proto.MemberID {
	best, match := proto.MemberID(0), uint64(0)
	c.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		id := proto.MemberID(raftID)
		better := p.Match >= match
		if best != 0 && c.lacksMachine(id) != c.lacksMachine(best) {
			better = c.lacksMachine(best)
		} else if c.disk.sound[id] != c.disk.sound[best] {
			better = c.disk.sound[id]
		} else if rank, other := c.placer.planner.Rank(id), c.placer.planner.Rank(best); best != 0 && rank != other {
			better = rank > other
		}
		if !p.IsLearner && c.live(id) && better {
			best, match = id, p.Match
		}
	})
	return best
}

// gone reports whether the transport has lost its connection to a member.
func (c *Core) gone(id proto.MemberID) bool {
	_, reached := c.reached(id)
	return c.cfg.HasTransport && !reached
}

// stopTransfers answers all that wait.
func (c *Core) stopTransfers() {
	for _, m := range c.transfers.waiting {
		c.emit(AnswerTransfer{m.Answer, rafterr.ErrStopped})
	}
	c.transfers.waiting = nil
}
