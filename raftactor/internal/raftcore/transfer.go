package raftcore

import (
	"slices"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/placement"
	"troupe/raftactor/internal/rafterr"
)

// transfers are the requests to hand leadership over that wait for their end. Raft begins a transfer and gives it up
// after an election timeout without a word; whoever asked sees it in who leads, or not at all.
type transfers struct {
	waiting []*Transfer
}

// onTransfer begins a transfer or refuses it. Handing over to oneself is done already.
func (c *Core) onTransfer(m *Transfer) {
	if m.ToSuccessor {
		m.To = c.successor(func(placement.Follower) bool { return true })
	}
	to := c.members.Member(m.To)
	switch {
	case !c.leads():
		c.emit(RespondToTransfer{m.Answer, rafterr.ErrNotLeader})
	case to == nil || to.IsLearner:
		c.emit(RespondToTransfer{m.Answer, rafterr.ErrBadTransferee})
	case m.To == c.cfg.Member:
		c.emit(RespondToTransfer{m.Answer, nil})
	case len(c.transfers.waiting) >= limits.TransfersWaitingMax:
		c.emit(RespondToTransfer{m.Answer, rafterr.ErrTooManyRequests})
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
			c.emit(RespondToTransfer{m.Answer, nil})
		case m.ToSuccessor && c.gone(m.To):
			c.emit(RespondToTransfer{m.Answer, rafterr.ErrBadTransferee})
		case m.deadline <= c.now:
			c.emit(RespondToTransfer{m.Answer, rafterr.ErrTransferTimeout})
		default:
			return false
		}
		return true
	})
}

// gone reports whether the transport has lost its connection to a member.
func (c *Core) gone(id proto.MemberID) bool {
	_, reached := c.reached(id)
	return c.cfg.HasTransport && !reached
}

// stopTransfers answers all that wait.
func (c *Core) stopTransfers() {
	for _, m := range c.transfers.waiting {
		c.emit(RespondToTransfer{m.Answer, rafterr.ErrStopped})
	}
	c.transfers.waiting = nil
}
