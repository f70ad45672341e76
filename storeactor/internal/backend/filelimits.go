package backend

import "time"

// Limits of the file and its owner, with the reason for each.
const (
	// checkpointIntervalDefault is how long an applied write may stay out of the file: etcd's 100 ms.
	checkpointIntervalDefault = 100 * time.Millisecond
	// checkpointWritesDefault is how many writes may stay out of it: etcd's 10,000.
	checkpointWritesDefault = 10_000
	// checkpointBytesMax is how many bytes may stay out of it before a commit is due. It keeps commits short, for which
	// the log's fsync waits on the same disk: with 64 KiB values at 100 a second a commit every half second was what made
	// the p99 of a put. With half of it, large values left so many gaps that a file with four fifths of a small quota in
	// it grew past the quota, where etcd's does not. As much as wakes it may wait in the mailbox of a backend that does
	// not listen (1 MiB), and more gathers while a commit is written. It also keeps small what has gathered when one finds
	// the disk full: the rest up to diskFullBacklogMax is for deletions.
	checkpointBytesMax = 2 << 20

	// compactionBatchDefault is how many revisions one step of a compaction deletes: etcd's 1,000.
	compactionBatchDefault = 1_000
	// compactionBatchBytes ends a step earlier when its records are large or scattered: the WAL's fsync waits behind
	// the pages that the commit rewrites. Each place in the file counts for compactionSeekBytes, one page.
	compactionBatchBytes = 4 << 20
	compactionSeekBytes  = 4 << 10
	// compactionAhead is how many records have their pages read together.
	compactionAhead = 256
	// A compaction is behind while it has deleted less than compactionLead records for each one written since it began.
	// Under a steady load it therefore takes at most a third of the time between two compactions. To catch up, it makes
	// its steps larger and its pauses shorter, by up to compactionSpeedMax.
	compactionLead     = 3
	compactionSpeedMax = 8
	// compactionShrink divides a commit of deletions that found the disk full. Four retries reach one record from the
	// default step. They keep their pauses, because bbolt may walk the file after a failed commit.
	compactionShrink = 8
	// compactionPauseDefault is the pause between two steps: etcd's 10 ms.
	compactionPauseDefault = 10 * time.Millisecond
	// compactionPauseAwaited bounds that pause while a defragmentation waits for the compaction.
	compactionPauseAwaited = time.Millisecond
	// compactionSettleMax bounds the empty commits that end a compaction which deleted something. What its last steps gave
	// up is free after two or three; until then new writes cannot reuse those pages and make the file grow.
	// A reader with an old view may hold them for longer, and then the compaction ends without them. A pending rest
	// of compactionPendingMax is left alone: every checkpoint gives up the pages on its path.
	compactionSettleMax  = 4
	compactionPendingMax = 256 << 10
	// compactionsWaitingMax bounds the compactions that wait for their turn. The store sends one at a time.
	compactionsWaitingMax = 1_024

	// workPerPause is how many times longer a job works than it pauses: on two cores and one disk, requests come first.
	workPerPause = 2
	// pauseMax bounds a pause: when the disk stalls, pausing as well helps nobody.
	pauseMax = 250 * time.Millisecond
	// idleAfter is the time without a request after which long work does not pause.
	idleAfter = 100 * time.Millisecond

	// HashesWaitingMax bounds the hash requests that wait for their turn; one runs at a time, because each reads the whole
	// file. More are refused.
	HashesWaitingMax = 64
	// hashBatchBytes is how much a hash reads between two rests: some milliseconds of one processor.
	hashBatchBytes = 4 << 20
	// hashesStoredMax is how many hashes of finished compactions are kept for HashKV: etcd's 10.
	hashesStoredMax = 10
	// hashAtOnceBytes is the size in use up to which a compaction computes its hash in its last turn, which takes some
	// tens of milliseconds. Above it the hash is computed on request.
	hashAtOnceBytes = 32 << 20
	// hashesAhead is how many compactions start their hash unasked after a request for one. A leader that checks them
	// waits only seconds for the answer, and may ask while the next compaction is deleting.
	hashesAhead = 3
	// hashRunsMax bounds what is remembered of deleted records for a hash on request, 24 bytes each. A compaction that
	// leaves more starts its hash unasked.
	hashRunsMax = 1 << 20

	// copyBatchBytes and copyBatchRecords bound one write transaction of a defragmentation, and so its memory.
	copyBatchBytes   = 4 << 20
	copyBatchRecords = 10_000
	// copyRoundShort is a round after which the next one is the last: what it copies while no checkpoint is made is about
	// as much. Below the checkpoint interval nobody can tell.
	copyRoundShort = 50 * time.Millisecond
	// copyRoundsMax ends a chase that the writers win: then the last round is longer, and the store's credit bounds it.
	copyRoundsMax = 8
	// copyDeletionsMax bounds in bytes the keys of deleted records that are remembered until the next round of a
	// defragmentation; beyond it a compaction waits for that round.
	copyDeletionsMax = 8 << 20
	// recordHeaderBytes is what bbolt stores for a record besides its key and value.
	recordHeaderBytes = 16
	// defragmentationsWaitingMax bounds the callers that wait for a defragmentation. One run answers all of them.
	defragmentationsWaitingMax = 64

	// SnapshotsOpenMax bounds the snapshots that wait, are being made, or are being downloaded: each may take as much disk
	// as the database. One is copied at a time.
	SnapshotsOpenMax = 4
	// PeerSnapshotsMax bounds the snapshots for followers in the same way: one for each follower in a cluster of five.
	PeerSnapshotsMax = 4
	// snapshotBatchBytes is how much of a snapshot is copied between two rests.
	snapshotBatchBytes = 8 << 20
	// A streamed snapshot is not copied unless its reader is snapshotGrace behind snapshotRateMin bytes per second.
	// For a faster reader, a copy to a busy disk would not end the transaction much sooner.
	snapshotRateMin = 32 << 20
	snapshotGrace   = time.Second
	// snapshotPinnedMin is the growth of the database below which a snapshot's transaction counts as free.
	snapshotPinnedMin = 1 << 20

	// diskFullRetryMin and diskFullRetryMax bound the pause after which a commit that found the disk full is tried again;
	// it doubles. A failed commit makes bbolt read all its pages, so trying costs something.
	diskFullRetryMin = 250 * time.Millisecond
	diskFullRetryMax = 5 * time.Second
	// BackendBytesOutstandingMax is the default credit: how many bytes may be on their way to the file before the
	// store stops executing. At 100 ms per checkpoint it carries 640 MB/s; it is also the bound of `recent`.
	BackendBytesOutstandingMax = 64 << 20
	// diskFullBacklogMax is how many bytes may wait for a full disk before writes that need no space are refused too; it
	// leaves room in the store's credit for what is under way, so that reads never wait for the disk.
	diskFullBacklogMax = BackendBytesOutstandingMax / 2
	// DiskFullBytesExtra is how much more than its credit the store executes while the disk is full: what may be proposed
	// and not applied when the first commit fails. Proposals are refused from then on.
	DiskFullBytesExtra = BackendBytesOutstandingMax

	// viewAgeMax is how long a read handle may live after a newer commit replaced it. Every page freed since then stays in
	// the file while it is open, so a reader that stalls would let the file grow without end. The handle of
	// the running hash is exempt: that hash waits for nobody, and would take as long again on a new handle.
	viewAgeMax = 2 * time.Minute

	// backendMessagesMax bounds the Normal lane in messages: twice as many as the default credit allows for the smallest
	// writes on a full disk, so that reaching it is a broken invariant rather than load. mailboxPolicy has the bytes.
	backendMessagesMax = 1 << 20
	// backendTurnMessagesMax and backendTurnBytesMax bound one turn, so that control messages are not kept waiting.
	backendTurnMessagesMax = 4_096
	backendTurnBytesMax    = 16 << 20
	// backendControlMax bounds the control lane: two answers of the log, five timers and one report of each job.
	backendControlMax = 1_024
)
