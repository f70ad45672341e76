package raftcore

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
)

// Suppose that m1 founds a cluster, which grows to m1, m2 and m3. Later m1 starts without its volume, founds a cluster
// again, and takes a write. IDs come from the flags, and both histories begin in term 2. So when m2 leads and reaches
// m1, raft takes their logs for equal. m1 would keep its own write, and never get the one that m2 has at that index.
//
// Terms cannot show this, but the membership can. While m1 is the only voter, nobody can join without an entry in its
// log. So a leader that this log does not know has another history, and m1 exits. These prove nothing:
//
//   - A leader that was removed. It may be departing, or be left over after --force-new-cluster.
//   - A request for a vote. One forgotten member without a quorum must not stop a restored cluster.
//   - Any leader, while m1 has yet to apply a membership change, which may add that leader.
//
// m1's role and term do not matter, because a restart changes them.
//
// m1 may also run on a copy of its volume from when it was alone. It is not reported as rolled back, because a repair
// would follow. Its files are the same as those of a member that was restored on purpose, and a repair would undo that.
//
// m1 drops all other messages of unknown senders. m3 may still take m1 for the leader of term 2, and any answer would
// keep it from electing another, or give it a read index from the wrong history.

// refuseUnknownSender reports whether a message comes from another history. If a leader has sent it, this member
// leaves raft.
func (c *Core) refuseUnknownSender(m *raftpb.Message) bool {
	if !c.soleVoter() {
		return false
	}
	sender := proto.MemberID(m.GetFrom())
	if c.members.Member(sender) != nil || membership.IsRemoved(c.members, sender) || c.membersMayChange() {
		return false
	}
	if !sentByLeader(m) {
		return true
	}
	c.rolledBack = true
	c.emit(FailStop{fmt.Errorf("%w: it is the only voter, but %w (%v). It has started without its volume and has "+
		"founded the cluster again, or it runs on a copy from before the cluster grew, or it was restored while the old "+
		"members still run. Keep every data directory, and see \"A second founding\" in "+
		"docs/split.md",
		rafterr.ErrLogContradicts, rafterr.ErrUnknownLeader, sender)})
	return true
}

func sentByLeader(m *raftpb.Message) bool {
	kind := m.GetType()
	return kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat || kind == raftpb.MsgSnap
}

// membersMayChange reports whether a snapshot or a membership change is still to be applied. It reads the log, since
// c.changes knows nothing from before a restart.
func (c *Core) membersMayChange() bool {
	applied := max(c.applies.released, c.log.offset)
	return c.installing != nil || slices.ContainsFunc(c.log.entries[applied-c.log.offset:], logentry.IsConfChange)
}
