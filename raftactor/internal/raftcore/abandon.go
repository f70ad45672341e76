package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/internal/rafterr"
)

// A write that has not left this member is dropped once its caller has left. That caller may have sent a newer write
// through another member, which the older one would overwrite.
//
// Suppose m3 is cut off, and holds a put of "old" until it knows a leader. The client gives up, and writes "new"
// through m1. When the network heals, m3 must not forward "old".
//
// The rule stands where a write leaves, not where it waits. Every proposal, be it new, returned or repeated, passes the
// queue on its way to the log or to the transport, and the queue asks its caller in the turn in which it goes.
// A forwarded proposal may then wait in the transport. That asks again before it writes the first byte, and returns
// the entries whose callers have left.

// abandoned reports whether the proposal's caller has left.
func (m *Propose) abandoned() bool { return forwarding.Left(m.Caller) }

// ForwardedProposalOf adds the callers to a MsgProp of this turn. The entries that this member only relays have none.
func (c *Core) ForwardedProposalOf(m *raftpb.Message) forwarding.Proposal {
	callers := make([]forwarding.Caller, len(m.GetEntries()))
	for i, e := range m.GetEntries() {
		if own := c.proposals.proposerOf(e); own != nil {
			callers[i] = own.Caller
		}
	}
	return forwarding.Proposal{Message: m, Callers: callers}
}

// dropAbandoned ends a proposal of which no copy can commit. The client has counted it as failed.
func (c *Core) dropAbandoned(m *Propose) {
	c.proposals.drop(m)
	c.emit(Refuse{m.Answer, rafterr.ErrNeverProposed})
}
