package raftactor

import (
	"time"

	"troupe/raftactor/internal/wal"
)

// Limits of the raft and apply actors. Those of the files are in limits_log.go.
const (
	// messageBytesMax is raft's MaxSizePerMsg: the entries in one append message. etcd's number.
	messageBytesMax = 1 << 20
	// messagesInFlightMax is raft's MaxInflightMsgs: append messages to one follower without an answer. etcd's number.
	messagesInFlightMax = 512
	// bytesInFlightMax is raft's MaxInflightBytes: the same in bytes, and so what a slow follower's mailbox holds.
	bytesInFlightMax = 16 << 20
	// forwardedBytesMax bounds the proposals of other members that wait for raft to take them.
	forwardedBytesMax = 2 * turnBytesMax
	// committedBytesMax is raft's MaxCommittedSizePerReady: the entries handed to apply and not yet published. It
	// bounds what apply and the store's mailbox can hold. Four append messages keep the store busy while one is filled.
	committedBytesMax = 4 << 20
	// applyGapMax is the number of committed entries that may wait for apply before proposals are refused. etcd's
	// number.
	applyGapMax = 5000
	// applyGapPriorityMax is the same for requests of higher priority, when the gate is on: ends of leases make the work
	// less. etcd's number.
	applyGapPriorityMax = 2 * applyGapMax
	// batchesOutstandingMax is the number of batches between apply and the store's publication. What is committed
	// meanwhile waits in raft and becomes one batch; more would only make the batches smaller.
	batchesOutstandingMax = 4
	// proposalsPendingMax is the number of proposals without an answer: far above what applyGapMax lets through, so it
	// is reached only without a leader or with a slow disk.
	proposalsPendingMax = 32_768
	// proposalsPendingBytesMax bounds the same in bytes, as encoded. It holds over 40 requests of the default greatest
	// size.
	proposalsPendingBytesMax = 64 << 20
	// proposalsOwnMax is how many proposals that are bound to a term may be pending on top of those of clients: the ends
	// of leases, checkpoints of them, alarms. Clients must not be able to keep a lease alive by writing a lot. leaseactor
	// has at most a few hundred at a time.
	proposalsOwnMax = 1024
	// proposalsOwnBytesMax bounds the same in bytes; they are small.
	proposalsOwnBytesMax = 4 << 20
	// confChangesWaitingMax is the number of changes of the membership that wait for their turn. Each takes a commit, and
	// people make them.
	confChangesWaitingMax = 64
	// transfersWaitingMax is the number of requests to hand leadership over that wait for the end of the transfer.
	transfersWaitingMax = 64
	// readsWaitingMax is the number of reads that wait for a round.
	readsWaitingMax = 65_536

	// inboxControlMessagesMax bounds the control lane. Completions must always find room: there is one per turn of wal,
	// batchesOutstandingMax of the store, one per conf change in those, and one checkpoint per 100 ms, and none of them
	// goes on while raft does not take its turn.
	inboxControlMessagesMax = 65_536
	// inboxPeerControlMax is the part of it that messages of members may fill; beyond it they are dropped.
	inboxPeerControlMax = 4096
	// inboxOwnControlMax is the part of it that proposals bound to a term may fill.
	inboxOwnControlMax = 2 * proposalsOwnMax
	// inboxPeerBytesMax bounds the leader's entries in the control lane; one message may pass it.
	inboxPeerBytesMax = 2 * bytesInFlightMax
	// inboxControlBytesMax bounds the control lane in bytes. A peer's largest message must leave room for completions.
	inboxControlBytesMax = 64<<20 + inboxPeerBytesMax + wal.RecordBytesMax
	// inboxMessagesMax bounds the normal lane: reads and proposals, forwarded ones too.
	inboxMessagesMax = 16_384
	// turnMessagesMax bounds a turn, so that ticks and completions are not kept waiting by a flood.
	turnMessagesMax = 2048
	// turnBytesMax bounds a turn in bytes, and so one proposal to raft and one append to the log.
	turnBytesMax = 8 << 20

	// applyInboxMessagesMax bounds apply's mailbox. It is never reached: raft hands over at most
	// batchesOutstandingMax batches.
	applyInboxMessagesMax = 4 * batchesOutstandingMax
	// applyInboxBytesMax is far above committedBytesMax plus the one entry that may pass it.
	applyInboxBytesMax = 1 << 30

	// logEntriesSlack is how many entries beyond those kept for slow followers the memory log gathers before it is
	// cut, so that the copy is paid once per so many entries.
	logEntriesSlack = 1024
	// logEntriesSlackMin is the same when few entries are kept, and the copy is small. etcd's number.
	logEntriesSlackMin = 100
	// logBytesBacklogMax bounds the log in memory while somebody is behind: a leader keeps that much for a live follower
	// or during a snapshot, and a follower that much for its own apply.
	logBytesBacklogMax = 256 << 20
	// logBytesMax bounds the applied entries kept in memory for slow followers, whatever their number. One that is
	// further behind gets a snapshot.
	logBytesMax = wal.AppliedBytesMax
	// logBytesAlone is the same for a member that is alone: a member that joins later gets a snapshot in any case.
	logBytesAlone = 8 << 20

	// readRetryPart is the part of the request timeout after which a round without an answer is asked again. etcd asks
	// again after 500 ms of 7 s.
	readRetryPart = 14
	// snapshotPauseElectionsMax is the longest pause after a snapshot that could not be sent, in election timeouts.
	snapshotPauseElectionsMax = 32
	// snapshotsAskedMax is how many may wait for a snapshot that is taken before its time. backend asks for one at a time.
	snapshotsAskedMax = 1
	// messageOverheadBytes is what a message counts for beyond its data: the struct, the reply, the decoded request.
	messageOverheadBytes = 256

	// snapshotCountDefault is etcd's --snapshot-count.
	snapshotCountDefault = 10_000
	// catchUpEntriesDefault is etcd's --snapshot-catchup-entries.
	catchUpEntriesDefault = 5000
	// maxRequestBytesDefault is etcd's --max-request-bytes.
	maxRequestBytesDefault = 1.5 * 1024 * 1024
	// healthyTime is for how long a member must have been reached before it counts as running. etcd's number.
	healthyTime = 5 * time.Second
	// maxLearnersDefault is etcd's --max-learners.
	maxLearnersDefault = 1
)

const (
	// snapshotRetryTicksMin and snapshotRetryTicksMax are the same for a snapshot whose file found no room, in ticks.
	snapshotRetryTicksMin = 10
	snapshotRetryTicksMax = 300
	// entryOverheadBytes is what an entry counts for beyond its data: the struct, its pointers, the frame.
	entryOverheadBytes = wal.EntryOverheadBytes
)

const (
	// windowFreeBytes is the size up to which a proposal needs no part of the window, and so never waits for it.
	windowFreeBytes = 4 << 10
)
