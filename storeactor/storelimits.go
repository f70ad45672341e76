package storeactor

import (
	"time"

	"troupe/storeactor/internal/backend"
)

// Limits of the store actor and its client.
const (
	// storeMessagesMax and storeBytesMax bound what apply may have handed over. Apply keeps its own, lower bounds, so
	// that reaching these is a broken invariant rather than load. One entry of up to 512 MiB may exceed apply's bound.
	storeMessagesMax = 1 << 14
	storeBytesMax    = 1 << 30
	// applyCommandBytes is what a command counts for beyond the bytes of its entry.
	applyCommandBytes = 128
	// storeTurnMessages and storeTurnBytes bound one turn, so that one publish does not wait for a long queue.
	storeTurnMessages = 256
	storeTurnBytes    = 8 << 20
	// loanPeriod is the least time for which a response beyond its reservation stays charged to the store.
	loanPeriod = 50 * time.Millisecond
	// cacheAgePeriod is how long a cached value may go unread before Config.UnreadCacheBytes applies to it. Reading a
	// full default cache from the database again costs about 15 ms of CPU, which is a thousandth of this period.
	cacheAgePeriod = 10 * time.Second
	// storeControlMessages and storeControlBytes bound the control lane: what the backend reports. It has at most one
	// report per write and per compaction outstanding, and those are bounded by the credit.
	storeControlMessages = 1 << 16
	storeControlBytes    = 64 << 20
	// compactionStepKeys is how many keys one turn compacts in the index, in less than a millisecond, and
	// compactionStepPause is the pause to the next: nobody waits for a compaction, and every write waits for the turn it
	// meets.
	compactionStepKeys  = 128
	compactionStepPause = time.Millisecond
	// A step takes compactionStepLead more keys for each change since the last step, up to compactionStepKeysMax, so
	// that a compaction outruns the writes also when turns are long.
	compactionStepLead    = 4
	compactionStepKeysMax = 2048
	// slowApplyDefault is the time above which an entry or a read counts as a slow apply. etcd's default.
	slowApplyDefault = 100 * time.Millisecond
	// cutOffRetry is how long a reader whose handle was cut off waits for the next published state. The checkpoint that
	// cut it off publishes one when it is done.
	cutOffRetry = time.Millisecond
	// quotaReadTimeout ends that wait for the check of a prefix quota, which has no context. It is a write's default.
	quotaReadTimeout = 7 * time.Second
	// keyspaceChunkVersions is how many versions one piece of the walk counts: half a millisecond when their pages are in
	// memory. A piece is not interrupted, and a member at rest has one processor.
	keyspaceChunkVersions = 256
	// keyspaceRest is the rest after a piece, in lengths of the piece.
	keyspaceRest = 3
)

func init() {
	if storeTurnBytes > backend.BackendBytesOutstandingMax {
		panic("storeactor: limits contradict each other")
	}
}
