package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/logentry"
)

// probeFreeBytes is the size up to which an append may be repeated at any rate: it fits a few packets.
const probeFreeBytes = 4 << 10

// largeAppend is the last large append to a follower. It is forgotten when there is a sign that it was lost.
type largeAppend struct {
	term, after uint64
	sentAt      int
}

// repeatsProbe reports whether a message repeats a large append that may still be on its way.
//
// While raft does not know a follower's position, it answers each heartbeat response with the same append of up to
// 1 MiB, and every read round brings such a response. On a slow link the copies queue behind the first, and delay the
// entries that follow. One copy per election timeout is enough to replace an append that was lost.
func (c *Core) repeatsProbe(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgApp || logentry.TotalBytes(m.GetEntries()) <= probeFreeBytes {
		return false
	}
	to := proto.MemberID(m.GetTo())
	last := c.catchUp.lastLarge[to]
	if last.term == m.GetTerm() && last.after == m.GetIndex() && c.now < last.sentAt+c.cfg.ElectionTicks {
		return true
	}
	c.catchUp.lastLarge[to] = largeAppend{m.GetTerm(), m.GetIndex(), c.now}
	return false
}
