package walactor

import "time"

// Limits and fixed numbers of the wal actor.
const (
	// spareRetryMin and SpareRetryMax are how long wal waits before it tries again to reserve a segment on a full disk;
	// the time doubles from one to the other. A try costs a system call while there is no space.
	spareRetryMin = 500 * time.Millisecond
	SpareRetryMax = 5 * time.Second
	// segmentsKept is how many segments are kept after a snapshot, the live ones included: etcd's --max-wals default.
	segmentsKept = 5
	// purgeInterval is the pause between deletions of segments. One takes about 30 ms on a file system that discards
	// freed blocks. This pace keeps up with over 200 MB/s of writes.
	purgeInterval = 250 * time.Millisecond
	// A deleted segment shrinks by reclaimStepBytes every reclaimInterval, which keeps up with 160 MB/s of writes.
	reclaimStepBytes = 4 << 20
	reclaimInterval  = 25 * time.Millisecond
	// reclaimFilesMax bounds the deleted segments that still hold disk space. Further ones are freed at once.
	reclaimFilesMax = 4
	// freeSegmentsMin is the free space, in segments, that retention leaves beyond the database's size: about 1 GB, which
	// is more than a member writes in a purgeInterval.
	freeSegmentsMin = 16
	// retainedPercentMin is the part of the available space that retention may use despite Config.AvailablePercent. At
	// 15 % available, it is 0.3 % of the file system.
	retainedPercentMin = 2
	// readerInboxMessagesMax and readerInboxBytesMax bound the reader's mailbox: one read is out at a time.
	readerInboxMessagesMax = 4
	readerInboxBytesMax    = 1 << 20
	// A part of a segment counts as damaged once it has failed rereads more reads, rereadPause apart.
	rereads     = 12
	rereadPause = 5 * time.Second
	// snapFilesKept is how many .snap files are kept: etcd's --max-snapshots default.
	snapFilesKept = 5
	// walInboxMessagesMax bounds what waits for the disk. raft keeps what does not fit, so this is not a limit on
	// what can be outstanding, only on what is batched.
	walInboxMessagesMax = 16_384
	// walInboxBytesMax bounds the same in bytes, above raft's bound for uncommitted entries.
	walInboxBytesMax = 256 << 20
	// walTurnBytesMax bounds one write, so that one fsync does not take so long that followers give the leader up.
	walTurnBytesMax = 16 << 20
	// spareInboxMessagesMax bounds the mailbox of wal's helper: one order is out at a time.
	spareInboxMessagesMax = 4
	// spareInboxBytesMax is the same in bytes.
	spareInboxBytesMax = 1 << 20
	// walMessageOverheadBytes is what a message counts for beyond its entries.
	walMessageOverheadBytes = 128
)
