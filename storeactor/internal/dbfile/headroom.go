package dbfile

// The amounts of disk space that the store leaves free or holds in reserve, from the largest to the smallest.
const (
	// HeadroomBytes is the disk space that optional work must leave free for writes. It is the size of four WAL segments.
	// The optional work is copying a streamed snapshot, defragmenting automatically, and freeing a file in steps instead
	// of at once.
	HeadroomBytes = 256 << 20
	// CopyHeadroomBytes is the free disk space below which a defragmentation holds back all checkpoints (the commits of
	// applied writes) until it ends. The amount covers one WAL segment, and some batches and checkpoints.
	CopyHeadroomBytes = 96 << 20
	// RegainedBytes applies after the disk has filled up, and the reserved disk space (ReserveBytes) has been released so
	// that a compaction can commit. Once the disk has this much free space, the member accepts writes again without
	// waiting for the end of that compaction.
	RegainedBytes = 4 * ReserveBytes
	// ReserveBytes is the disk space that a database holds in reserve, so that a compaction can commit on a full disk.
	ReserveBytes = 4 << 20
	// CopyReserveBytes is held in reserve in addition to ReserveBytes, for the copy that a defragmentation makes. Commits
	// may use up all of ReserveBytes for good, and only a defragmentation returns space to the file system.
	CopyReserveBytes = 1 << 20
)
