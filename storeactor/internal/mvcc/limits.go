package mvcc

// Limits of the store. Those that shape what clients see are etcd's.
const (
	// LeaseTTLMax is the longest time to live that a lease may be granted, in seconds. etcd's number.
	LeaseTTLMax = 9_000_000_000

	// QuotaBytesDefault is the size of the file above which writes are refused when the operator names none. etcd's.
	QuotaBytesDefault = 2 << 30

	// quotaPutOverhead is what a stored key is estimated to cost beyond its bytes, and LeaseCost what a lease is. etcd's
	// numbers: a cost of zero is also what tells a txn that writes nothing.
	quotaPutOverhead = 256
	LeaseCost        = 64

	// BackendWriteOverhead is what one write counts for beyond its key and value, so that a flood of empty writes is
	// bounded too. It covers the structs in the batch, in recent and in the event.
	BackendWriteOverhead = 256

	// cacheBytesDefault bounds the encoded current values held in memory.
	cacheBytesDefault = 128 << 20
	// cacheSweepValues is how many values one turn examines, beside four for each put, while the cache is over its
	// target.
	cacheSweepValues = 256

	// recentChunkItems is how many stored changes one chunk of `recent` holds: small enough to be given back soon after
	// a checkpoint, large enough that finding the chunk is cheap.
	recentChunkItems = 512
	// recentChunkBytes ends a chunk earlier when the changes are large: a chunk is given back whole, so one of 512 values
	// of a megabyte would hold half a gigabyte until the last of them is in the file.
	recentChunkBytes = 1 << 20

	// packedVersionsMax is how many versions a key may have and still be encoded in the index's leaf. Each write of such
	// a key copies the leaf's bytes, and each read decodes all its versions.
	packedVersionsMax = 16
	// packedEndedMax includes the tombstone, so that a deletion never unpacks a key.
	packedEndedMax = packedVersionsMax + 1
	// copiedVersions is how many versions of copied entries share a piece of memory.
	copiedVersions = 4 * bulkChunkKeys

	// bulkChunkKeys is how many copied entries share a piece of memory, and so how many a single one can keep from
	// being freed; bulkChunkBytes is the same for their keys. bulkStepKeys is how many
	// entries a deletion takes out of the index at a time.
	bulkChunkKeys  = 64
	bulkChunkBytes = 4 << 10
	bulkStepKeys   = 256

	// countWalkMax is how many entries are walked over for a count before it is taken from their positions, which costs
	// less than that, and from the countLog, which may cost more.
	countWalkMax = 128

	// CompactionsQueuedMax bounds the compactions that are not done: the one being worked on and the one that takes over
	// what came meanwhile.
	CompactionsQueuedMax = 2

	// versionsPerKey is how many versions a compaction drops from an entry in the time that replacing the entry takes.
	versionsPerKey = 32

	// eventKeysFirstTurn is how many keys a search for events walks in the index before it first tries the log.
	eventKeysFirstTurn = 1024
	// eventKeysPerChange is how many keys it walks in the time that skipping one change of the log takes.
	eventKeysPerChange = 4
	// eventChangesMax is how many changes one call takes from the index, or those of one revision if they are more.
	eventChangesMax = 4096
	// eventScanMax is how many changes one call skips when it scans the log, so that a watcher far behind on a quiet
	// range holds its file handle for some tens of milliseconds at a time.
	eventScanMax = 1 << 16
)
