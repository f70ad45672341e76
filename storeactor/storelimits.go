package storeactor

import (
	"time"

	"troupe/storeactor/internal/backend"
)

// Limits of the store actor and its client.
const (
	// storeMessagesMax and storeBytesMax bound the batches from the apply actor in the store's mailbox. The apply actor
	// keeps to lower bounds of its own, so reaching these is a broken invariant and not overload. A single entry of up
	// to 512 MiB may exceed the apply actor's bound.
	storeMessagesMax = 1 << 14
	storeBytesMax    = 1 << 30
	// applyCommandBytes is the overhead that is counted for each command, in addition to the bytes of its entry.
	applyCommandBytes = 128
	// storeTurnMessages and storeTurnBytes bound one turn, so that one publish does not wait for a long queue.
	storeTurnMessages = 256
	storeTurnBytes    = 8 << 20
	// loanPeriod is the least time for which the store stays charged for the memory by which a response exceeded its
	// reservation (see loans.go in package mvcc).
	loanPeriod = 50 * time.Millisecond
	// cacheAgePeriod is how long a cached value may go unread before Config.UnreadCacheBytes applies to it. Reading a
	// full default cache from the database again costs about 15 ms of CPU, which is a thousandth of this period.
	cacheAgePeriod = 10 * time.Second
	// storeControlMessages and storeControlBytes bound the control lane, the priority queue of the store's mailbox. That
	// lane carries the reports of the backend, the actor that commits to the database. At most one report is outstanding
	// for each write and each compaction, and the limit on applied but uncommitted bytes bounds their number.
	storeControlMessages = 1 << 16
	storeControlBytes    = 64 << 20
	// compactionStepKeys is how many keys of the in-memory index one step of a compaction handles on an idle member, which
	// takes less than a millisecond. compactionStepPause is the pause before the next step. The steps are small because
	// usually nobody waits for a compaction, whereas a write that arrives during a step has to wait for that step.
	compactionStepKeys  = 128
	compactionStepPause = time.Millisecond
	// A step of the index's compaction handles compactionStepLead more keys for each change to a key since the last step,
	// up to compactionStepKeysMax in all. That keeps a compaction faster than the writes even when the store executes many
	// writes between two steps.
	compactionStepLead    = 4
	compactionStepKeysMax = 2048
	// slowApplyDefault is the time above which an entry or a read counts as a slow apply. It equals etcd's default.
	slowApplyDefault = 100 * time.Millisecond
	// cutOffRetry is how long a reader that got ErrViewCutOff waits before it tries again on the store's latest State.
	// That error means that the reader's read transaction was revoked, usually for a database commit. The store publishes
	// a State with a new transaction when that commit is done.
	cutOffRetry = time.Millisecond
	// quotaReadTimeout limits how long the check of a prefix quota retries after ErrViewCutOff, because that check has
	// no context. It equals the default timeout of a write.
	quotaReadTimeout = 7 * time.Second
	// keyspaceChunkVersions is how many versions of keys are counted in one chunk of the walk over the index that measures
	// how much space key prefixes use. That takes half a millisecond when their pages are in memory. The chunks are small
	// because a chunk is not interrupted, and an idle member uses only one processor.
	keyspaceChunkVersions = 256
	// keyspaceRest is the pause after a chunk of a walk, as a multiple of the time that the chunk took.
	keyspaceRest = 3
)

func init() {
	if storeTurnBytes > backend.BackendBytesOutstandingMax {
		panic("storeactor: limits contradict each other")
	}
}
