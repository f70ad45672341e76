package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/logentry"
)

// probeFreeBytes is the size up to which an append may be repeated at any rate: it fits a few packets.
const probeFreeBytes = 4 << 10

// largeAppend is the last large append to a follower. It is forgotten when there is a sign that it was lost.
type largeAppend struct {
	term, after uint64
	// last and lastTerm identify the last entry that it or a check has carried.
	last, lastTerm uint64
	// followed are the indexes that it and its checks have followed, by which a rejection names them.
	followed []uint64
	// sentAt is the tick at which it, or the latest check, was sent.
	sentAt int
}

// repeatsProbe reports whether a message repeats a large append that may still be on its way, and must be dropped.
//
// While raft does not know a follower's position, it answers each heartbeat response with the same append of up to
// 1 MiB, and every read round brings such a response. On a slow link the copies queue behind the first, and delay the
// entries that follow. So none is sent on a guess. m is turned into a check: an append with only the entries that have
// not been sent, which the follower rejects if the others were lost. An empty check is sent once per election timeout.
//
// A check is an append that raft itself would send from that index. It must keep the commit index: a follower that gets
// a membership change has to learn that the one before is committed.
func (c *Core) repeatsProbe(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgApp || logentry.TotalBytes(m.GetEntries()) <= probeFreeBytes {
		return false
	}
	to := proto.MemberID(m.GetTo())
	sent := c.catchUp.lastLarge[to]
	switch {
	case sent.term != m.GetTerm() || sent.after != m.GetIndex():
		sent = largeAppend{term: m.GetTerm(), after: m.GetIndex()}
	case m.GetIndex()+uint64(len(m.Entries)) <= sent.last && c.now < sent.sentAt+c.cfg.ElectionTicks:
		return true
	default:
		m.Entries = m.Entries[min(int(sent.last-sent.after), len(m.Entries)):]
		m.Index, m.LogTerm = new(sent.last), new(sent.lastTerm)
	}
	sent.followed = slices.Compact(append(sent.followed, m.GetIndex()))
	if n := len(m.Entries); n > 0 {
		sent.last, sent.lastTerm = m.Entries[n-1].GetIndex(), m.Entries[n-1].GetTerm()
	}
	sent.sentAt = c.now
	c.catchUp.lastLarge[to] = sent
	return false
}

// noteLostProbe forgets a large append if the follower rejects it or a check. Other rejections may be older.
func (c *Core) noteLostProbe(m *raftpb.Message) {
	from := proto.MemberID(m.GetFrom())
	if m.GetType() == raftpb.MsgAppResp && m.GetReject() &&
		slices.Contains(c.catchUp.lastLarge[from].followed, m.GetIndex()) {
		delete(c.catchUp.lastLarge, from)
	}
}
