package raftactor

import (
	"go.etcd.io/raft/v3/raftpb"
)

// leaderSilenceElections is the number of election timeouts after which a read-only learner gives up its leader. A
// voter has campaigned by then.
const leaderSilenceElections = 2

// noteLeaderContact records the messages that only a leader sends.
func (c *core) noteLeaderContact(m *raftpb.Message) {
	if kind := m.GetType(); (kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat) && m.GetTerm() >= uint64(c.term) {
		c.leaderHeardAt = c.now
	}
}

// forgetSilentLeader lets the clients of a read-only learner notice a partition. A learner never campaigns, so raft
// would keep its leader forever.
func (c *core) forgetSilentLeader() {
	silent := c.now-c.leaderHeardAt > leaderSilenceElections*c.cfg.electionTicks
	if c.cfg.readOnlyLearner && silent && c.leader != 0 && c.isLearner() {
		_ = c.node.ForgetLeader() // a local message has no error
	}
}
