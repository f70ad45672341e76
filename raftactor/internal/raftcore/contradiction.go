package raftcore

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
)

// A leader has every committed entry, unless the cluster has two histories: a majority was put back in time, for
// example from volume snapshots, or a minority has elected a leader. A member that has committed more of the other
// history can never follow, because raft neither replaces a committed entry nor says why. So that member exits with the
// reason. It cannot know which history is the right one.

// contradicts reports whether an append names an entry that differs from one that this member has committed.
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

// failStopIfOther takes this member out of raft if its committed entry at index cannot have that term. Of an entry that
// has left the memory, it knows that the term is at most that of a later one. A term of 0 is unknown.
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

// showLogEnd answers a follower that claims to have committed more than this leader's log holds. No ordinary append
// may ever reach that follower, and this one lets it see the contradiction.
func (c *Core) showLogEnd(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgAppResp || m.GetReject() || !c.leads() || m.GetTerm() != uint64(c.term) {
		return
	}
	last := c.log.last()
	c.send([]*raftpb.Message{{Type: raftpb.MsgApp.Enum(), From: m.To, To: m.From, Term: m.Term,
		Index: &last, LogTerm: new(uint64(c.termAt(proto.Index(last)))), Commit: new(c.hard.GetCommit())}})
}

// reportCommit adds the commit index to a heartbeat response, until the follower has committed an entry of this term.
func (c *Core) reportCommit(m *raftpb.Message) {
	commit := c.hard.GetCommit()
	if m.GetType() == raftpb.MsgHeartbeatResp && c.termAt(proto.Index(commit)) != c.term {
		m.Commit = &commit
	}
}

// outruns reports whether a follower has committed entries of earlier terms beyond one that this leader has committed
// in its own. Until an append shows it the contradiction, its heartbeat responses would confirm this leader's reads.
func (c *Core) outruns(m *raftpb.Message) bool {
	commit := c.hard.GetCommit()
	return m.GetCommit() > commit && c.leads() && m.GetTerm() == uint64(c.term) && c.termAt(proto.Index(commit)) == c.term
}
