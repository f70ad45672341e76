package watchactor

import (
	"time"
	"unsafe"

	"troupe/actors"
)

// Every bound of this room, with its reason. The relations between them are tested.
const (
	// responseAllowanceBytes is what etcd adds to max-request-bytes for the largest message it receives, and below which
	// it keeps watch responses when fragmenting.
	responseAllowanceBytes = 512 << 10
	// responseOverheadBytes is kept free for what is not an event: header (at most 46 bytes), id, flags.
	responseOverheadBytes = 128
	// responseBytesWanted is the size from which responses are divided between revisions. gRPC holds two responses of a
	// client that does not read; what it holds should not depend on how many revisions were committed together.
	responseBytesWanted = 256 << 10
	// requestBytesDefault is etcd's default of max-request-bytes.
	requestBytesDefault = 1536 << 10

	// spliceBytesMin is the size from which a stored value is referred to and not copied: below it, copying is cheaper
	// than another piece on the way to the socket.
	spliceBytesMin = 4 << 10

	// hubInboxMessages and hubInboxBytes bound what the store may be ahead of the hub. A hub turn takes microseconds, so a
	// full inbox means a stall, and re-reading is cheaper than holding more.
	hubInboxMessages = 8192
	hubInboxBytes    = 32 << 20

	// groupInboxMessages and groupInboxBytes bound what the hub may be ahead of one group.
	groupInboxMessages = 2048
	groupInboxBytes    = 16 << 20

	// sharedMailboxesMax bounds what the ranges of the shared group keep beyond its mailbox, in mailboxes.
	sharedMailboxesMax = 4
	// partBytes is the size of a part.
	partBytes = int(unsafe.Sizeof(part{}))

	// groupsDefault is how many ranges get a group of their own; the rest share the overflow group. A batch wakes each
	// group that it touches, and with 1,000 groups that doubles the member's CPU time.
	groupsDefault = 32

	// outboxBytesDefault and streamEntriesMax bound what a stream has unread while its client reads. They stop a client
	// that is always too slow from taking all free memory. etcd buffers 128 responses: that is 192 MiB of the largest
	// values, or 128,000 revisions for a watcher that has fallen behind, which are 250 MiB at 2 KiB each.
	outboxBytesDefault = 256 << 20
	streamEntriesMax   = 1 << 18
	// lagBytesMin is the unread size above which a stream lags: two of the largest responses.
	lagBytesMin = 4 << 20
	// stalledEntriesMax is how many responses etcd buffers for a stream, apart from one for each watcher.
	stalledEntriesMax = 128
	// stallTime is how long the client of a lagging stream may take no response.
	stallTime = 5 * time.Second
	// stallShownMin is how long a client must have taken no response for Inspect to say so.
	stallShownMin = 2 * time.Second
	// outboxTotalDefault bounds the memory of all rings until Client.LimitMemory is called.
	outboxTotalDefault = 96 << 20
	// reserveBytesMin is the size from which a response needs Credit. Flow control bounds smaller ones per stream.
	reserveBytesMin = 2 << 10
	// joinedFrameBytesMax is up to which size entries that wait one behind the other are sent as one frame: a send costs
	// the same, however small.
	joinedFrameBytesMax = 64 << 10
	// A stream joins revisions when it has more than separateBytesMax unread, in more than separateEntriesMax entries or
	// separateRevisionsMax revisions of one watch. For events of any size, that is more than etcd's 128 responses and
	// gRPC's 64 KiB. The bound on revisions is higher, because a burst arrives here at once, and on etcd one by one.
	separateBytesMax     = 192 << 10
	separateEntriesMax   = 2 * stalledEntriesMax
	separateRevisionsMax = 8 * stalledEntriesMax
	// boundaryBytes is what each response of a frame adds to it: its header and its watch's id.
	boundaryBytes = 64
	// frameBytes is what a frame counts for beyond its events.
	frameBytes = 96
	// markBytes and sliceBytes are the sizes of an eventMark and of a slice header.
	markBytes  = int(unsafe.Sizeof(eventMark{}))
	sliceBytes = int(unsafe.Sizeof([]byte(nil)))

	// requestsMax and requestBytesMax bound the requests of one stream that are unhandled or whose answer the client has
	// not taken; past them the stream's requests are not read. etcd buffers 16 control answers; clients that open
	// thousands of watches at once profit from a longer pipe. One request of any size is always taken.
	requestsMax     = 256
	requestBytesMax = 256 << 10
	// streamControlBytes lets the stream's mailbox take all of those requests.
	streamControlBytes = 2*requestBytesMax + (8 << 20)

	// suspensionMax is how long a watch waits for a lost permission. It covers the few calls in which a tool recreates a
	// role. For that long, a revoked client sees no error, and its waiting Lock keeps its place in the queue.
	suspensionMax = 10 * time.Second

	// progressWantedMax is how many progress requests wait for the stream's watches to be in step; more are dropped, as
	// etcd drops all of them then.
	progressWantedMax = 16

	// catchupBytesMax is how much history one turn reads, so that one turn stays short, watches take turns, and what gRPC
	// holds of a response that the client does not take is little.
	catchupBytesMax = 128 << 10
	// cacheBytesMax and cachePiecesMax bound the history kept for watches that arrive a little later. The cache is
	// emptied every cacheLifetime.
	cacheBytesMax  = 8 << 20
	cachePiecesMax = 128
	cacheLifetime  = 10 * time.Second
	// extraBytesMax is how much a response may grow for a client that reads fast. The cache holds four such pieces.
	extraBytesMax = cacheBytesMax / 4
	// sendRateWindow is how long a sent response counts for that growth. It is not above pauseMax, so that streams cannot
	// make up for the longest pause with larger pieces.
	sendRateWindow = 250 * time.Millisecond
	// eventCost and mebibyteCost estimate the processor time to send history and to decode it in a client.
	eventCost    = 4 * time.Microsecond
	mebibyteCost = 3 * time.Millisecond
	// pauseMin is the least cost for which a stream pauses. pauseMax is its longest pause, however many others catch up.
	pauseMin = 500 * time.Microsecond
	pauseMax = 250 * time.Millisecond
	// writesIdleAfter is the time without a write after which history is sent at full speed.
	writesIdleAfter = 100 * time.Millisecond
	// catchupStallMin is the time without a step after which a stream that catches up counts as having stalled.
	catchupStallMin = 5 * time.Second
	// historyInboxMessages and historyInboxBytes bound what streams ask of the reader of history before it takes it.
	// Beyond it they ask again after a pause.
	historyInboxMessages = 1 << 16
	historyInboxBytes    = 16 << 20

	// rescueBytesMax and rescueTime bound the reading for one compaction. Until it ends, the store cannot reuse the pages
	// that the compaction frees.
	rescueBytesMax = outboxBytesDefault
	rescueTime     = 10 * time.Second
	// rescueStepReads is how many pieces a rescue reads for each that a stream gets.
	rescueStepReads = 4
	// rescuesMax is how many compactions may wait for their rescue. One more has none.
	rescuesMax = 16

	// retiredIDsMax is how many ids of watches cancelled by compaction a stream remembers, so that a client that cancels
	// such a watch gets the answer etcd gives.
	retiredIDsMax = 1024
	// compactedDelay is the interval at which etcd finds watches that began at a compacted revision. delayedMax is how
	// many of one stream wait for that; with more, they are all answered at once.
	compactedDelay = 100 * time.Millisecond
	delayedMax     = 1024

	// catchupRetryDelay is the pause before history is read again when it could not be read.
	catchupRetryDelay = 10 * time.Millisecond

	// progressIntervalDefault and progressIntervalMin are etcd's; progressJitter is the share added at
	// random.
	progressIntervalDefault = 10 * time.Minute
	progressIntervalMin     = 100 * time.Millisecond
	progressJitter          = 0.1

	// rangeNameBytesMax cuts keys in actor names.
	rangeNameBytesMax = 48
)

// bounds are the limits that a seeded test lowers, so that small histories reach them.
type bounds struct {
	hub, group, history      actors.Bound
	catchupBytes, cacheBytes int
	extraBytes               int
	unreservedBytes          int // 0 is the default
	eventCost, mebibyteCost  time.Duration
	outboxBytes              int64
	lagBytes, stalledEntries int64

	separateBytes, separateEntries int64
	separateRevisions              int
}

// boundsDefault is what runs in production.
var boundsDefault = bounds{
	hub:          actors.Bound{Messages: hubInboxMessages, Bytes: hubInboxBytes},
	group:        actors.Bound{Messages: groupInboxMessages, Bytes: groupInboxBytes},
	history:      actors.Bound{Messages: historyInboxMessages, Bytes: historyInboxBytes},
	catchupBytes: catchupBytesMax, cacheBytes: cacheBytesMax, eventCost: eventCost, mebibyteCost: mebibyteCost,
	extraBytes: extraBytesMax, outboxBytes: outboxBytesDefault, lagBytes: lagBytesMin, stalledEntries: stalledEntriesMax,
	separateBytes: separateBytesMax, separateEntries: separateEntriesMax, separateRevisions: separateRevisionsMax,
}
