package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/internal/rafterr"
)

// A write that has not left this member is dropped once its caller has stopped waiting for it. That caller may have
// sent a newer write through another member, which the older write would overwrite.
//
// Suppose m3 is cut off, and holds a put of "old" until it knows a leader. The client gives up, and writes "new"
// through m1. When the network heals, m3 must not forward "old".
//
// The check is made where a write leaves the member, not in each place where a write can wait. Every proposal,
// whether new, returned by the transport or repeated, passes through proposals.queued on its way to the log or to the
// transport. Its caller is checked in the turn in which the proposal leaves that queue. A forwarded proposal may then
// wait in the transport. The transport checks again before it writes the first byte, and returns the entries whose
// callers have left.

// abandoned reports whether the proposal's caller has stopped waiting for the result.
func (m *Propose) abandoned() bool { return forwarding.Left(m.Caller) }

// ForwardedProposalOf pairs each entry of a MsgProp, which the current turn sends, with the caller that waits for
// that entry. The caller is nil for an entry that this member only relays for another member.
func (c *Core) ForwardedProposalOf(m *raftpb.Message) forwarding.Proposal {
	callers := make([]forwarding.Caller, len(m.GetEntries()))
	for i, e := range m.GetEntries() {
		if own := c.proposals.proposerOf(e); own != nil {
			callers[i] = own.Caller
		}
	}
	return forwarding.Proposal{Message: m, Callers: callers}
}

// dropAbandoned fails a proposal whose caller has left. Call it only if no copy of the proposal can still commit,
// because the error promises that. Tally.FailedProposals does not count the proposal, because raftactor.Client counts
// the failure in the same metric.
func (c *Core) dropAbandoned(m *Propose) {
	c.proposals.drop(m)
	c.emit(Refuse{m.Answer, rafterr.ErrNeverProposed})
}
