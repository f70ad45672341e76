package raftactor

import "troupe/proto"

// logRoom is how much the log surely takes, whatever happens to the disk: wal measures it, raft spends it. The zero
// value is a log without a limit.
//
// The log writes into space that was reserved before, so a full disk does not show in an append but in the reservation
// of the next segment, long before anything is lost. From then on the room only shrinks, and the end of it belongs to
// those who need it most: see logUse.
type logRoom struct {
	// limited says that bytes counts.
	limited bool
	// bytes is what can be appended behind the append that the room is told with, each entry counted as logentry.Bytes.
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

// logRoomOf returns the space left in the WAL. full means that the next segment could not be preallocated.
func logRoomOf(log *Log, full bool) logRoom {
	s := log.Space()
	return logRoom{
		limited: full || log.SegmentBytes() >= creditSegmentBytesMin, full: full,
		bytes: s.Free, reserve: s.Reserve, segment: s.PerSegment, release: s.ReleaseAt,
	}
}
