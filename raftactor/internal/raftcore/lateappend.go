package raftcore

import "go.etcd.io/raft/v3/raftpb"

// skipCommitted removes the entries that this member has already committed from the append m, if m also has later
// entries. What remains is the append that the leader would have sent from the commit index.
//
// Raft ignores the whole of an append that begins before the commit index. Such appends occur on a slow disk, where a
// follower's responses are seconds old when they are sent. Suppose the leader gets an acknowledgement of entry 123,
// and sends 124 to 177, while the follower has already committed 175. Without 176 and 177, the follower would reject
// all later appends. The leader would learn that only after the running syncs, from responses that are outdated
// again, and the follower's clients would time out.
func (c *Core) skipCommitted(m *raftpb.Message) {
	commit, after := c.hard.GetCommit(), m.GetIndex()
	if commit <= after || commit-after >= uint64(len(m.Entries)) {
		return
	}
	prev := m.Entries[commit-after-1]
	m.Index, m.LogTerm, m.Entries = prev.Index, prev.Term, m.Entries[commit-after:]
}
