package raftactor

import "troupe/proto"

// What raft does about a log that cannot grow. The wal actor says with each completion how much the log surely takes
// behind it; raft admits no more than that, so that wal never has to give up what raft has promised. When the disk is
// full, requests of clients are refused while the end of the room is kept for what must go on.

// logRoom is how much the log surely takes, whatever happens to the disk: wal measures it, raft spends it. The zero
// value is a log without a limit.
//
// The log writes into space that was reserved before, so a full disk does not show in an append but in the reservation
// of the next segment, long before anything is lost. From then on the room only shrinks, and the end of it belongs to
// those who need it most: see logUse.
type logRoom struct {
	// limited says that bytes counts.
	limited bool
	// bytes is what can be appended behind the append that the room is told with, each entry counted as entryBytes.
	bytes int64
	// reserve is the part of it that is kept from requests of clients.
	reserve int64
	// segment is what an empty segment takes.
	segment int64
	// full says that the next segment could not be reserved.
	full bool
	// release is the least index at which a snapshot would give back a segment; 0 when none would.
	release proto.Index
}

// logUse is what an entry is for, and so how much of the log's last room must be left over behind it.
type logUse uint8

const (
	// useClient is any request of a client: all of the reserve is kept.
	useClient logUse = iota
	// useFreeing is a request that gives space back, or says that there is none: deletions, compactions, the end of
	// leases, alarms. Half of the reserve is kept.
	useFreeing
	// useOwn is what the cluster itself proposes, what is no request, as changes of the membership, and entries of
	// another leader: a quarter is kept, for the terms, votes and first entries of raft, and the snapshot records, which
	// nobody is asked about.
	useOwn
)

// kept is the part of the reserve that must be left over.
func (r *logRoom) kept(use logUse) int64 { return r.reserve >> use }

// fits reports whether the log takes that many bytes behind those that are under way.
func (r *logRoom) fits(underWay, bytes int64, use logUse) bool {
	return !r.limited || underWay+bytes+r.kept(use) <= r.bytes
}

// oversized reports whether an append might wait for preallocated space for ever. The next segment is prepared only
// when a quarter of the current one is used, so an idle WAL is sure to take no more than about three quarters.
func (r *logRoom) oversized(bytes int64) bool { return bytes+r.reserve > r.segment/3*2 }

// claimRoom reports whether the WAL takes so many more bytes. Unless the disk is full, one oversized append at a time
// needs no preallocated space, and takes none from the others: the segment grows for it, as etcd's does.
func (c *core) claimRoom(bytes int64, use logUse) bool {
	underWay := c.underWay()
	if c.room.full || underWay < c.oversizedBytes {
		c.oversizedBytes = 0
	}
	if c.room.fits(underWay-c.oversizedBytes, bytes, use) {
		return true
	}
	if c.room.full || c.oversizedBytes > 0 || !c.room.oversized(bytes) {
		return false
	}
	c.oversizedBytes = bytes
	return true
}

// logRoomOf returns the space left in the WAL. full means that the next segment could not be preallocated.
func logRoomOf(log *Log, full bool) logRoom {
	s := log.Space()
	return logRoom{
		limited: full || log.SegmentBytes() >= creditSegmentBytesMin, full: full,
		bytes: s.Free, reserve: s.Reserve, segment: s.PerSegment, release: s.ReleaseAt,
	}
}

// useOf is what a proposal is for.
func useOf(m *propose) logUse {
	r := m.request
	switch {
	case m.change != nil:
		return useClient
	case m.term != 0, r == nil, r.ClusterVersionSet != nil, r.ClusterMemberAttrSet != nil:
		return useOwn
	case r.LeaseRevoke != nil, r.DeleteRange != nil, r.Compaction != nil, r.Alarm != nil:
		return useFreeing
	}
	return useClient
}

// onRoom takes over what wal says about its room.
func (c *core) onRoom(room logRoom) {
	c.room = room
	c.noteRefusing(room.full && (c.refusing || !room.fits(c.underWay(), 0, useClient)))
	c.snapshotForSpace()
}

// noteRefusing remembers, and has logged, that writes are refused, from the first one on until there is space again.
func (c *core) noteRefusing(refusing bool) {
	if c.refusing != refusing {
		c.refusing = refusing
		c.emit(noteSpace{refused: refusing, bytes: c.room.bytes})
	}
}

// underWay is what was admitted and is not in the log yet.
func (c *core) underWay() int64 {
	return c.appends.bytes + c.proposals.queuedBytes + c.forwarded.bytes + c.steppedBytes
}

// roomError is why a proposal does not fit into the log, nil when it does. Without a full disk that is only overload:
// more is under way than the log has reserved for.
func (c *core) roomError(m *propose) error {
	if c.claimRoom(int64(entryBytes(m.entry)), m.use) {
		return nil
	}
	if !c.room.full {
		return ErrTooManyRequests
	}
	c.noteRefusing(true)
	return ErrNoSpace
}

// noteSpace writes the two lines of a full disk that concern clients.
func (a *raftActor) noteSpace(e noteSpace) {
	if e.refused {
		a.log.Error().Int64("room-bytes", e.bytes).Msg("the disk of the log is full, writes are refused; " +
			"reads, watches and leases go on unless it falls behind; free space on it and writes go on by themselves")
	} else {
		a.log.Info().Msg("the log has room again, writes are taken")
	}
}
