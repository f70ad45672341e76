package walactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// FreeSpace is how much the WAL is sure to accept, even if the disk fills up. The wal actor measures it, and the raft
// actor admits entries against it. The zero value means no limit.
//
// The WAL writes into preallocated space, except for an Oversized append. So a full disk does not fail an ordinary
// append. It fails the preallocation of the next segment, long before anything is lost. Until a preallocation succeeds
// again, the free space only shrinks, and its last part is kept for the most important entries (see Use).
type FreeSpace struct {
	// Limited is false if there is no limit, in which case Bytes has no meaning.
	Limited bool
	// Bytes is how much can be appended after the append whose completion carried this FreeSpace. Each entry counts as
	// logentry.Bytes.
	Bytes int64
	// Reserve is the part of Bytes that ordinary client requests may not use.
	Reserve int64
	// Segment is the capacity of an empty segment.
	Segment int64
	// Full means that the next segment could not be preallocated.
	Full bool
	// Release is the lowest index at which a snapshot would release a segment, or 0 if no snapshot would.
	Release proto.Index
	// Damaged means that a start would need a corrupt segment. It stays set until a snapshot has released that segment.
	Damaged bool
}

// Use is the purpose of an entry. It decides how much of FreeSpace.Reserve must still be free after the entry.
type Use uint8

const (
	// UseClient is an ordinary client request or a membership change. It must leave the whole reserve free.
	UseClient Use = iota
	// UseFreeing is a request that frees space or reports the lack of space: a deletion, a compaction, a lease revocation
	// or an alarm. It must leave half of FreeSpace.Reserve free, which is the last part of the WAL's preallocated space.
	UseFreeing
	// UseOwn is an entry that the cluster itself proposes, or that a follower gets from its leader. It must leave a
	// quarter of FreeSpace.Reserve free, which is the last part of the WAL's preallocated space. That quarter is for
	// records that are written without a check for space: raft's terms and votes, the first entry of each term, and
	// snapshot records.
	UseOwn
)

// kept returns how many bytes of the reserve an entry with the given use must leave free.
func (r *FreeSpace) kept(use Use) int64 { return r.Reserve >> use }

// Fits reports whether the WAL has space for bytes more, after the underWay bytes that were admitted but not yet
// written.
func (r *FreeSpace) Fits(underWay, bytes int64, use Use) bool {
	return !r.Limited || underWay+bytes+r.kept(use) <= r.Bytes
}

// Oversized reports whether an append of this size might wait for preallocated space for ever. The next segment may
// not be prepared until a quarter of the current segment is used. So an idle WAL may never have more than about three
// quarters of a segment free.
func (r *FreeSpace) Oversized(bytes int64) bool { return bytes+r.Reserve > r.Segment/3*2 }

// FreeSpaceOf returns the space left in the WAL. full means that the next segment could not be preallocated.
func FreeSpaceOf(log *wal.Log, full bool) FreeSpace {
	s := log.Space()
	return FreeSpace{
		Limited: true, Full: full,
		Bytes: s.Free, Reserve: s.Reserve, Segment: s.PerSegment, Release: s.ReleaseAt, Damaged: s.Damaged,
	}
}
