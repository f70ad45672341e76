package raftcore

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/walactor"
)

// What raft does about a log that cannot grow. The wal actor says with each completion how much the log surely takes
// behind it; raft admits no more than that, so that wal never has to give up what raft has promised. When the disk is
// full, requests of clients are refused while the end of the room is kept for what must go on.

// claimRoom reports whether the WAL takes so many more bytes. Unless the disk is full, one oversized append at a time
// needs no preallocated space, and takes none from the others: the segment grows for it, as etcd's does.
func (c *Core) claimRoom(bytes int64, use walactor.Use) bool {
	underWay := c.underWay()
	if c.room.Full || underWay < c.oversizedBytes {
		c.oversizedBytes = 0
	}
	if c.room.Fits(underWay-c.oversizedBytes, bytes, use) {
		return true
	}
	if c.room.Full || c.oversizedBytes > 0 || !c.room.Oversized(bytes) {
		return false
	}
	c.oversizedBytes = bytes
	return true
}

// useOf is what a proposal is for.
func useOf(m *Propose) walactor.Use {
	r := m.Request
	switch {
	case m.change != nil:
		return walactor.UseClient
	case addsRevocations(r):
		return walactor.UseClient // a long list must not use up the space that is reserved for starts and elections
	case m.Term != 0, r == nil, r.ClusterVersionSet != nil, r.ClusterMemberAttrSet != nil:
		return walactor.UseOwn
	case r.LeaseRevoke != nil, r.DeleteRange != nil, r.Compaction != nil, r.Alarm != nil:
		return walactor.UseFreeing
	}
	return walactor.UseClient
}

func addsRevocations(r *etcdserverpb.InternalRaftRequest) bool {
	if r.GetClusterMemberAttrSet() == nil {
		return false
	}
	p := proto.PublicationOf(r.ClusterMemberAttrSet)
	return p != nil && p.Add != ""
}

// onRoom takes over what wal says about its room.
func (c *Core) onRoom(room walactor.FreeSpace) {
	c.room = room
	c.noteRefusing(room.Full && (c.refusing || !room.Fits(c.underWay(), 0, walactor.UseClient)))
	c.snapshotForSpace()
}

// noteRefusing remembers, and has logged, that writes are refused, from the first one on until there is space again.
func (c *Core) noteRefusing(refusing bool) {
	if c.refusing != refusing {
		c.refusing = refusing
		c.emit(NoteSpace{Refused: refusing, Bytes: c.room.Bytes})
	}
}

// underWay is what was admitted and is not in the log yet.
func (c *Core) underWay() int64 {
	return c.appends.bytes + c.proposals.queuedBytes + c.forwarded.bytes + c.steppedBytes
}

// roomError is why a proposal does not fit into the log, nil when it does. Without a full disk that is only overload:
// more is under way than the log has reserved for.
func (c *Core) roomError(m *Propose) error {
	if c.claimRoom(int64(logentry.Bytes(m.Entry)), m.use) {
		return nil
	}
	if !c.room.Full {
		return rafterr.ErrTooManyRequests
	}
	c.noteRefusing(true)
	return rafterr.ErrNoSpace
}
