package raftcore

import "go.etcd.io/raft/v3/raftpb"

// After each commit the leader sends an append that has only the new commit index. Raft answers it with the same
// acknowledgement as the append before, which wakes the leader for nothing: under a light load those are a quarter of
// a write's messages.
//
// So a follower does not repeat its last acknowledgement, unless it has received a heartbeat since. That is enough if
// the first was lost, because the leader asks again after each heartbeat. A heartbeat of an earlier term counts too:
// raft answers that with an acknowledgement, from which the leader learns that it must step down.

// acknowledgement says that a follower's log matches the leader's of a term up to an index.
type acknowledgement struct{ term, index uint64 }

// repeatsAck notes a message that is about to be sent, and reports whether it is such a repetition.
func (c *Core) repeatsAck(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgAppResp {
		return false
	}
	if m.GetReject() {
		c.lastAck = acknowledgement{}
		return false
	}
	previous := c.lastAck
	c.lastAck = acknowledgement{m.GetTerm(), m.GetIndex()}
	return c.lastAck == previous
}

// renewAck notes a message that has been received.
func (c *Core) renewAck(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat {
		c.lastAck = acknowledgement{}
	}
}
