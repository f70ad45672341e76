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

// Suppose m1 bootstraps a cluster, which grows to m1, m2 and m3. Later m1 starts without its volume, bootstraps a
// cluster again, and accepts a write. The IDs are derived from the flags, and both timelines, the old cluster's log and
// m1's new log, begin in term 2. So when m2 leads and reaches m1, raft assumes that their logs are equal. m1 would keep
// its own write, and never get the write that m2 has at that index.
//
// Terms cannot reveal this, but the membership can. While m1 is the only voter, nobody can join without an entry in
// m1's log. So a leader that m1's log never added belongs to another timeline, and m1 exits. m1 does not exit in
// these cases, which prove nothing:
//   - The leader is a removed member. It may be departing, or be left over after --force-new-cluster.
//   - The message is a vote request. One forgotten member without a quorum must not stop a restored cluster.
//   - m1 has yet to apply a membership change, which may add that leader.
//
// m1's role and term do not matter, because a restart changes them.
//
// m1 may also run on a copy of its volume from when it was alone. The error is still not ErrDataRolledBack, because
// that error can start an automatic repair, in which m1 gives up its files and rejoins as a new member. m1's files look
// the same as those of a member that was restored on purpose, and a repair would undo such a restore.
//
// m1 drops all other messages from unknown senders. m3 may still regard m1 as the leader of term 2. Any response from
// m1 would keep m3 from electing another leader, or give m3 a read index from the wrong timeline.

// refuseUnknownSender reports whether this member is the sole voter and m comes from a member that it has never listed,
// and so from a cluster with different data. It returns false while a membership change or a snapshot is unapplied,
// because that may add the sender. If m is an append, a heartbeat or a snapshot, which only a leader sends, a true
// result also makes this member exit.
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

// membersMayChange reports whether a snapshot or a membership change is still to be applied. It reads the log,
// because c.changes does not cover entries from before a restart.
func (c *Core) membersMayChange() bool {
	applied := max(c.applies.released, c.log.offset)
	return c.installing != nil || slices.ContainsFunc(c.log.entries[applied-c.log.offset:], logentry.IsConfChange)
}
