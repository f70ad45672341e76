package raftcore

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
)

// A leader has every committed entry, unless the cluster's data has split into two timelines. That happens if a
// majority was rolled back, for example to volume snapshots, or if a minority has elected a leader.
//
// Suppose m1 and m2 return on old volumes and elect m1, while m3 has committed entries that both have lost. m3 can
// never follow m1, because raft does not replace a committed entry, and raft reports no error either. So m3 exits
// with an error that explains the conflict. m3 cannot know which timeline is the right one.

// contradicts reports whether the append m carries or follows an entry whose term differs from that of this member's
// committed entry at the same index. If so, it also makes this member exit.
func (c *Core) contradicts(m *raftpb.Message) bool {
	if m.GetTerm() < uint64(c.term) || m.GetIndex() > c.hard.GetCommit() {
		return false
	}
	if c.failStopIfOther(m, m.GetIndex(), m.GetLogTerm()) {
		return true
	}
	for _, e := range m.GetEntries() {
		if e.GetIndex() > c.hard.GetCommit() {
			break
		}
		if c.failStopIfOther(m, e.GetIndex(), e.GetTerm()) {
			return true
		}
	}
	return false
}

// failStopIfOther makes this member exit, and returns true, if its committed entry at index cannot have the given
// term. If that entry has been trimmed from memory, only an upper bound of its term is known: the term at
// c.log.offset. A term of 0 means unknown, and never conflicts.
func (c *Core) failStopIfOther(m *raftpb.Message, index, term uint64) bool {
	own := uint64(c.termAt(proto.Index(max(index, c.log.offset))))
	if own == 0 || term == 0 || own == term || index < c.log.offset && term < own {
		return false
	}
	c.rolledBack = true
	c.emit(FailStop{
		fmt.Errorf("%w: this member has committed %d entries, and leader %x has another entry %d. Either side "+
			"may hold acknowledged writes that the other lacks. Keep every data directory, and compare both sides before "+
			"you replace anything: see \"Members that differ\" in docs/split.md", rafterr.ErrLogContradicts,
			c.hard.GetCommit(), m.GetFrom(), index)})
	return true
}

// showLogEnd handles a follower's claim to have committed more entries than this leader's log holds. It sends the
// follower an empty append that follows the leader's last entry, so that the follower finds that its committed entries
// differ from the leader's log, and exits (see contradicts). Raft itself might never send that follower such an append.
func (c *Core) showLogEnd(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgAppResp || m.GetReject() || !c.leads() || m.GetTerm() != uint64(c.term) {
		return
	}
	last := c.log.last()
	c.send([]*raftpb.Message{{Type: raftpb.MsgApp.Enum(), From: m.To, To: m.From, Term: m.Term,
		Index: &last, LogTerm: new(uint64(c.termAt(proto.Index(last)))), Commit: new(c.hard.GetCommit())}})
}

// reportCommit adds this follower's commit index to a heartbeat response, until the follower has committed an entry
// of the current term. The leader checks that index in outruns.
func (c *Core) reportCommit(m *raftpb.Message) {
	commit := c.hard.GetCommit()
	if m.GetType() == raftpb.MsgHeartbeatResp && c.termAt(proto.Index(commit)) != c.term {
		m.Commit = &commit
	}
}

// outruns reports whether the response m comes from a follower whose committed log has diverged from this leader's.
// That is the case if the follower's committed entries, all of earlier terms, reach beyond an entry that this leader
// has committed in its own term. The caller drops the response. Otherwise the follower's heartbeat responses would
// confirm this leader's reads until an append reveals the divergence and makes the follower exit.
func (c *Core) outruns(m *raftpb.Message) bool {
	commit := c.hard.GetCommit()
	return m.GetCommit() > commit && c.leads() && m.GetTerm() == uint64(c.term) && c.termAt(proto.Index(commit)) == c.term
}
