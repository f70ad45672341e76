package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/logentry"
)

// probeFreeBytes is the size up to which an append may be repeated at any rate, because it fits into a few packets.
const probeFreeBytes = 4 << 10

// largeAppend describes the last append above probeFreeBytes that was sent to a follower. While it is remembered,
// repeatsProbe replaces raft's copies of that append by checks, which are appends with only the entries not sent yet.
// It is forgotten when there is a sign that the append was lost.
type largeAppend struct {
	term, after uint64
	// last and lastTerm identify the last entry that was sent, in the large append or in a later check.
	last, lastTerm uint64
	// followed has the previous-entry indexes of the large append and of its checks. A rejection identifies the rejected
	// append by that index.
	followed []uint64
	// sentAt is the tick at which the large append, or the latest check, was sent.
	sentAt int
}

// repeatsProbe reports whether m must be dropped because it only repeats a large append that may still be in flight.
// It may also shorten m.
//
// While raft does not know a follower's position, it reacts to each heartbeat response with the same append of up to
// 1 MiB, and every read index round causes such a response. On a slow link, the copies queue behind the first append
// and delay the entries that follow. So no copy is sent without a sign that the first was lost. Instead, m is turned
// into a check: an append with only those entries that have not been sent yet. The follower rejects the check if the
// earlier entries were lost. A check without entries is sent at most once per election timeout.
//
// A check is an append that raft itself would send from that index. It must keep m's commit index, because a follower
// that gets a membership change has to learn that the previous change is committed.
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

// noteLostProbe forgets the record of a large append, which makes repeatsProbe suppress copies of that append, so that
// raft can send the entries again. It does so if the follower rejects the large append, or one of the shortened appends
// that were sent in place of the copies. A rejection of another index is ignored, because it may be older than the
// large append.
func (c *Core) noteLostProbe(m *raftpb.Message) {
	from := proto.MemberID(m.GetFrom())
	if m.GetType() == raftpb.MsgAppResp && m.GetReject() &&
		slices.Contains(c.catchUp.lastLarge[from].followed, m.GetIndex()) {
		delete(c.catchUp.lastLarge, from)
	}
}
