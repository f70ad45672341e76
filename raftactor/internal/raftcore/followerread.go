package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Before a leader names a read's index, it must know that nobody had replaced it when the read began. Raft proves that
// with a round of heartbeats: each member that answers was still in the leader's term afterwards, and a successor would
// have needed the vote of one of them.
//
// A follower that asks gives the same proof for itself, because raft makes it ignore an answer from an earlier term
// than its own. With two or three voters, it and the leader are a majority. The leader then answers at once, which
// saves four of the read's six messages and one of its two round trips.
//
// Suppose m1 leads in term 5, m3 has been elected in term 6, and m2 asks m1. m3 has needed the vote of m1 or of m2. In
// the first case m1 no longer leads, and does not answer. In the second, m2 drops the answer, and asks m3.

// votersForPairMax is the largest number of voters among which two are a majority.
const votersForPairMax = 3

// respondAtOnce answers a follower's read round without heartbeats, if it can.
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
