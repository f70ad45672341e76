package walactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// FreeSpace is how much the log surely takes, whatever happens to the disk: wal measures it, raft spends it. The zero
// value is a log without a limit.
//
// The log writes into space that was reserved before, so a full disk does not show in an append but in the reservation
// of the next segment, long before anything is lost. From then on the room only shrinks, and the end of it belongs to
// those who need it most: see Use.
type FreeSpace struct {
	// Limited says that Bytes counts.
	Limited bool
	// Bytes is what can be appended behind the append that the room is told with, each entry counted as logentry.Bytes.
	Bytes int64
	// Reserve is the part of it that is kept from requests of clients.
	Reserve int64
	// Segment is what an empty segment takes.
	Segment int64
	// Full says that the next segment could not be reserved.
	Full bool
	// Release is the least index at which a snapshot would give back a segment; 0 when none would.
	Release proto.Index
	// Damaged says that a start would need a damaged segment, until snapshots have given it back.
	Damaged bool
}

// Use is what an entry is for, and so how much of the log's last room must be left over behind it.
type Use uint8

const (
	// UseClient is any request of a client: all of the reserve is kept.
	UseClient Use = iota
	// UseFreeing is a request that gives space back, or says that there is none: deletions, compactions, the end of
	// leases, alarms. Half of the reserve is kept.
	UseFreeing
	// UseOwn is what the cluster itself proposes, what is no request, as changes of the membership, and entries of
	// another leader: a quarter is kept, for the terms, votes and first entries of raft, and the snapshot records, which
	// nobody is asked about.
	UseOwn
)

// kept is the part of the reserve that must be left over.
func (r *FreeSpace) kept(use Use) int64 { return r.Reserve >> use }

// Fits reports whether the log takes that many bytes behind those that are under way.
func (r *FreeSpace) Fits(underWay, bytes int64, use Use) bool {
	return !r.Limited || underWay+bytes+r.kept(use) <= r.Bytes
}

// Oversized reports whether an append might wait for preallocated space for ever. The next segment may be prepared only
// when a quarter of the current one is used, so an idle WAL is sure to take no more than about three quarters.
func (r *FreeSpace) Oversized(bytes int64) bool { return bytes+r.Reserve > r.Segment/3*2 }

// FreeSpaceOf returns the space left in the WAL. full means that the next segment could not be preallocated.
func FreeSpaceOf(log *wal.Log, full bool) FreeSpace {
	s := log.Space()
	return FreeSpace{
		Limited: true, Full: full,
		Bytes: s.Free, Reserve: s.Reserve, Segment: s.PerSegment, Release: s.ReleaseAt, Damaged: s.Damaged,
	}
}
