package wal

import "go.etcd.io/raft/v3/raftpb"

const (
	// RecordBytesMax bounds the size of one record. It equals etcd's limit for a raft message, and is far below the
	// length that a flipped high bit produces.
	RecordBytesMax = 512 << 20
	// EntryOverheadBytes bounds the space that an entry takes beyond its data, on disk and in memory. It also bounds the
	// size of a hard state record.
	EntryOverheadBytes = 96
	// AppliedBytesMax bounds the already applied entries that Open returns for the sake of slow followers.
	AppliedBytesMax = 64 << 20

	// segmentBytes is the preallocated size of a segment, the same as etcd's.
	segmentBytes = 64_000_000
	// segmentHeadBytesMax bounds the records that every segment begins with: checksum, metadata, hard state.
	segmentHeadBytesMax = 256
	// The log wants its next segment prepared once 1/spareAtPart of the current segment is used, at the latest. A member
	// that has written little thus occupies only one segment, and a busy member can write three quarters of a segment
	// while the next is being prepared.
	spareAtPart = 4
	// Space.Reserve is 1/logReservePart of a segment, or 4 MB. The last quarter of the reserve is enough for thousands
	// of elections.
	logReservePart = 16
	// sectorBytes is the unit that a disk writes atomically. A torn record lacks at least one sector.
	sectorBytes = 512
	// writeBufferBytesKept is the largest write buffer that is reused, so that one huge batch does not pin its memory.
	writeBufferBytesKept = 8 << 20
	// readWindowBytes is the size of the read buffer. The buffer grows for a longer record.
	readWindowBytes = 1 << 20
	// readMarksMax is how many positions a Reader remembers. It is enough for several followers to request all their
	// entries in flight again.
	readMarksMax = 128
	// openSegmentsMin is how many segments Open reads even if it needs fewer. It equals the default of --max-wals.
	openSegmentsMin = 5
)

// EntryBytes returns an upper bound of the space that an entry takes.
func EntryBytes(e *raftpb.Entry) uint64 { return uint64(len(e.Data)) + EntryOverheadBytes }
