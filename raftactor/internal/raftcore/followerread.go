package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Before a leader returns a read index, it must know that no other leader had replaced it when the read began. Raft
// proves that with a round of heartbeats. Each member that responds was still in the leader's term after the read
// began, and a new leader would have needed the vote of one of those members.
//
// A follower that requests a read index gives the same proof for itself, because raft makes it ignore a response from a
// term before its own. If that follower is one of two or three voters, it and the leader are a majority. A leader that
// has committed an entry of its own term then responds at once, which saves four of the read's six messages and one of
// its two round trips.
//
// Suppose m1 leads in term 5, m3 has been elected in term 6, and m2 asks m1 for a read index. m3 needed the vote of
// m1 or of m2. If m1 voted for m3, m1 has stepped down and does not respond. If m2 voted for m3, m2 drops m1's
// response and asks m3.

// votersForPairMax is the largest number of voters among which two are a majority.
const votersForPairMax = 3

// respondAtOnce responds to a follower's MsgReadIndex without a round of heartbeats if that is safe, and reports
// whether it has responded.
func (c *Core) respondAtOnce(m *raftpb.Message) bool {
	status := c.node.BasicStatus()
	if status.RaftState != raft.StateLeader || !c.formsMajorityWith(m.GetFrom()) {
		return false
	}
	// Until an entry of its own term is committed, a leader may not know all that its predecessor has acknowledged.
	if c.termAt(proto.Index(status.GetCommit())) != proto.Term(status.GetTerm()) {
		return false
	}
	c.send([]*raftpb.Message{{
		Type: raftpb.MsgReadIndexResp.Enum(), From: m.To, To: m.From,
		Term: new(status.GetTerm()), Index: new(status.GetCommit()), Entries: m.GetEntries(),
	}})
	return true
}

// formsMajorityWith reports whether this member and another are a majority of the voters.
func (c *Core) formsMajorityWith(other uint64) bool {
	self, voters := uint64(c.cfg.Member), c.conf.GetVoters()
	if len(voters) > votersForPairMax || len(c.conf.GetVotersOutgoing()) > 0 {
		return false
	}
	return other != self && slices.Contains(voters, other) && slices.Contains(voters, self)
}
