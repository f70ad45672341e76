package raftactor

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
)

// transfers are the requests to hand leadership over that wait for their end. Raft begins a transfer and gives it up
// after an election timeout without a word; whoever asked sees it in who leads, or not at all.
type transfers struct {
	waiting []*transfer
	// spaceAt and spaceTerm are the tick and term of the last attempt of stepDownForSpace, and spacePause the number of
	// ticks until an attempt in another term.
	spaceAt, spacePause int
	spaceTerm           proto.Term
}

// handOverRetryElections is the time between attempts in one term, in election timeouts. Proposals wait during the
// first of them.
const handOverRetryElections = 3

// onTransfer begins a transfer or refuses it. Handing over to oneself is done already.
func (c *core) onTransfer(m *transfer) {
	if m.toSuccessor {
		m.to = c.successor()
	}
	to := c.members.Member(m.to)
	switch {
	case !c.leads():
		c.emit(answerTransfer{m.answer, ErrNotLeader})
	case to == nil || to.IsLearner:
		c.emit(answerTransfer{m.answer, ErrBadTransferee})
	case m.to == c.cfg.member:
		c.emit(answerTransfer{m.answer, nil})
	case len(c.transfers.waiting) >= limits.TransfersWaitingMax:
		c.emit(answerTransfer{m.answer, ErrTooManyRequests})
	default:
		m.deadline = c.now + c.cfg.requestTicks
		c.transfers.waiting = append(c.transfers.waiting, m)
		c.node.TransferLeader(uint64(m.to))
	}
}

// endTransfers answers the transfers to the member that leads now, and those that have waited for the request timeout.
func (c *core) endTransfers(leader proto.MemberID) {
	kept := c.transfers.waiting[:0]
	for _, m := range c.transfers.waiting {
		switch {
		case m.to == leader, m.toSuccessor && leader != 0 && leader != c.cfg.member:
			c.emit(answerTransfer{m.answer, nil})
		case m.toSuccessor && c.gone(m.to):
			c.emit(answerTransfer{m.answer, ErrBadTransferee})
		case m.deadline <= c.now:
			c.emit(answerTransfer{m.answer, ErrTransferTimeout})
		default:
			kept = append(kept, m)
		}
	}
	clear(c.transfers.waiting[len(kept):])
	c.transfers.waiting = kept
}

// handLeadershipOver asks the successor to take over. Nothing happens while a transfer is under way.
func (c *core) handLeadershipOver() {
	if to := c.successor(); to != 0 && c.node.BasicStatus().LeadTransferee == raft.None {
		c.node.TransferLeader(uint64(to))
	}
}

// stepDownForSpace hands leadership over while this member's disk is full, which would otherwise stop the writes of the
// whole cluster, and another voter's is sound. The pause doubles each time leadership comes back: a peer may not report
// its disk, and each new leader extends every lease.
func (c *core) stepDownForSpace() {
	t := &c.transfers
	switch {
	case !c.diskFull():
		t.spacePause, t.spaceTerm = 0, 0
	case !c.leads() || !c.disk.sound[c.successor()]:
	case c.term != t.spaceTerm && c.now >= t.spaceAt+t.spacePause:
		t.spaceAt, t.spaceTerm, t.spacePause = c.now, c.term, max(2*t.spacePause, c.cfg.requestTicks)
		c.handLeadershipOver()
	case c.term == t.spaceTerm && c.now >= t.spaceAt+handOverRetryElections*c.cfg.electionTicks:
		t.spaceAt = c.now // the successor did not catch up in time
		c.handLeadershipOver()
	}
}

// successor returns the live voter that has most of the log, 0 if there is none. Those with a sound disk come first.
func (c *core) successor() proto.MemberID {
	best, match := proto.MemberID(0), uint64(0)
	c.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		id := proto.MemberID(raftID)
		better := p.Match >= match
		if c.disk.sound[id] != c.disk.sound[best] {
			better = c.disk.sound[id]
		}
		if !p.IsLearner && c.live(id) && better {
			best, match = id, p.Match
		}
	})
	return best
}

// gone reports whether the transport has lost its connection to a member.
func (c *core) gone(id proto.MemberID) bool {
	_, reached := c.reached(id)
	return c.cfg.hasTransport && !reached
}

// stopTransfers answers all that wait.
func (c *core) stopTransfers() {
	for _, m := range c.transfers.waiting {
		c.emit(answerTransfer{m.answer, ErrStopped})
	}
	c.transfers.waiting = nil
}
