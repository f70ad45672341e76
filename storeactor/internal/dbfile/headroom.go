package dbfile

// The disk space that the store leaves free or keeps back, from the most to the least.
const (
	// HeadroomBytes, four WAL segments, is left free for writes by all work that can do without its space: the copy of a
	// streamed snapshot, an automatic defragmentation, and freeing a file in steps.
	HeadroomBytes = 256 << 20
	// CopyHeadroomBytes is the free space below which a defragmentation holds checkpoints back until its end: a WAL
	// segment, and some batches and checkpoints.
	CopyHeadroomBytes = 96 << 20
	// RegainedBytes is the free space at which writes no longer wait for a compaction that was given the reserve.
	RegainedBytes = 4 * ReserveBytes
	// ReserveBytes is the disk space that a database keeps back for a compaction on a full disk.
	ReserveBytes = 4 << 20
	// CopyReserveBytes is kept back in addition, for the copy of a defragmentation. Commits may take all of ReserveBytes
	// for good, and only a defragmentation returns space to the disk.
	CopyReserveBytes = 1 << 20
)
