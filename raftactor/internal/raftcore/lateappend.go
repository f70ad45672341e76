package raftcore

import "go.etcd.io/raft/v3/raftpb"

// skipCommitted cuts off the entries of an append that this member has committed already, if new ones follow them.
//
// Raft ignores the whole of an append that begins before the commit index. On a slow disk, answers are seconds old when
// they leave. Suppose that a leader hears of entry 123, and sends 124 to 177, while the follower has committed 175.
// Without 176 and 177 it would reject all later appends. The leader would learn that only after the running syncs,
// from answers that are outdated again, and the follower's clients would time out.
//
// The rest is the append that the leader would send from that index.
func (c *Core) skipCommitted(m *raftpb.Message) {
	commit, after := c.hard.GetCommit(), m.GetIndex()
	if commit <= after || commit-after >= uint64(len(m.Entries)) {
		return
	}
	prev := m.Entries[commit-after-1]
	m.Index, m.LogTerm, m.Entries = prev.Index, prev.Term, m.Entries[commit-after:]
}
