package raftcore

import "go.etcd.io/raft/v3/raftpb"

// After each commit the leader sends an append that has only the new commit index. Raft answers it with the same
// acknowledgement as the append before, which wakes the leader for nothing: under a light load those are a quarter of
// a write's messages.
//
// So a follower does not repeat its last acknowledgement, unless a heartbeat has come since. That is enough if the
// first was lost, because the leader asks again after each heartbeat.

// acknowledgement says that a follower's log matches the leader's of a term up to an index.
type acknowledgement struct{ term, index uint64 }

// repeatsAck notes a message that is about to be sent, and reports whether it is such a repetition.
func (c *Core) repeatsAck(m *raftpb.Message) bool {
	previous := c.lastAck
	switch {
	case m.GetType() == raftpb.MsgAppResp && !m.GetReject():
		c.lastAck = acknowledgement{m.GetTerm(), m.GetIndex()}
		return c.lastAck == previous
	case m.GetType() == raftpb.MsgAppResp, m.GetType() == raftpb.MsgHeartbeatResp:
		c.lastAck = acknowledgement{}
	}
	return false
}
