package limits

import (
	"time"

	"troupe/raftactor/internal/wal"
)

// Limits of the raft and apply actors. The wal actor has its own.
const (
	// MessageBytesMax is raft's MaxSizePerMsg: the entries in one append message. etcd's number.
	MessageBytesMax = 1 << 20
	// MessagesInFlightMax is raft's MaxInflightMsgs: append messages to one follower without an answer. etcd's number.
	MessagesInFlightMax = 512
	// BytesInFlightMax is raft's MaxInflightBytes: the same in bytes, and so what a slow follower's mailbox holds.
	BytesInFlightMax = 16 << 20
	// ForwardedBytesMax bounds the proposals of other members that wait for raft to take them.
	ForwardedBytesMax = 2 * TurnBytesMax
	// CommittedBytesMax is raft's MaxCommittedSizePerReady: the entries handed to apply and not yet published. It
	// bounds what apply and the store's mailbox can hold. Four append messages keep the store busy while one is filled.
	CommittedBytesMax = 4 << 20
	// ApplyGapMax is the number of committed entries that may wait for apply before proposals are refused. etcd's
	// number.
	ApplyGapMax = 5000
	// ApplyGapPriorityMax is the same for requests of higher priority, when the gate is on: ends of leases make the work
	// less. etcd's number.
	ApplyGapPriorityMax = 2 * ApplyGapMax
	// ApplyGapTracked is added to both for the gateway, which lets in fewer writes than that at a time.
	ApplyGapTracked = 16_000
	// BatchesOutstandingMax is the number of batches between apply and the store's publication. What is committed
	// meanwhile waits in raft and becomes one batch; more would only make the batches smaller.
	BatchesOutstandingMax = 4
	// ProposalsPendingMax is the number of proposals without an answer: above what ApplyGapMax lets through, so it
	// is reached only without a leader or with a slow disk.
	ProposalsPendingMax = 32_768
	// ProposalsPendingBytesMax bounds the same in bytes, as encoded. It holds over 40 requests of the default greatest
	// size.
	ProposalsPendingBytesMax = 64 << 20
	// ProposalsOwnMax is how many proposals that are bound to a term may be pending on top of those of clients: the ends
	// of leases, checkpoints of them, alarms. Clients must not be able to keep a lease alive by writing a lot. leaseactor
	// has at most a few hundred at a time.
	ProposalsOwnMax = 1024
	// ProposalsOwnBytesMax bounds the same in bytes; they are small.
	ProposalsOwnBytesMax = 4 << 20
	// ConfChangesWaitingMax is the number of changes of the membership that wait for their turn. Each takes a commit, and
	// people make them.
	ConfChangesWaitingMax = 64
	// TransfersWaitingMax is the number of requests to hand leadership over that wait for the end of the transfer.
	TransfersWaitingMax = 64
	// ReadsWaitingMax is the number of reads that wait for a round.
	ReadsWaitingMax = 65_536

	// InboxControlMessagesMax bounds the control lane. Completions must always find room: there is one per turn of wal,
	// BatchesOutstandingMax of the store, one per conf change in those, and one checkpoint per 100 ms, and none of them
	// goes on while raft does not take its turn.
	InboxControlMessagesMax = 65_536
	// InboxPeerControlMax is the part of it that messages of members may fill; beyond it they are dropped.
	InboxPeerControlMax = 4096
	// InboxOwnControlMax is the part of it that proposals bound to a term may fill.
	InboxOwnControlMax = 2 * ProposalsOwnMax
	// InboxPeerBytesMax bounds the leader's entries in the control lane; one message may pass it.
	InboxPeerBytesMax = 2 * BytesInFlightMax
	// InboxControlBytesMax bounds the control lane in bytes. A peer's largest message must leave room for completions.
	InboxControlBytesMax = 64<<20 + InboxPeerBytesMax + wal.RecordBytesMax
	// InboxMessagesMax bounds the normal lane: reads and proposals, forwarded ones too.
	InboxMessagesMax = 16_384
	// TurnMessagesMax bounds a turn, so that ticks and completions are not kept waiting by a flood.
	TurnMessagesMax = 2048
	// TurnBytesMax bounds a turn in bytes, and so one proposal to raft and one append to the log.
	TurnBytesMax = 8 << 20

	// ApplyInboxMessagesMax bounds apply's mailbox. It is never reached: raft hands over at most
	// BatchesOutstandingMax batches.
	ApplyInboxMessagesMax = 4 * BatchesOutstandingMax
	// ApplyInboxBytesMax is far above CommittedBytesMax plus the one entry that may pass it.
	ApplyInboxBytesMax = 1 << 30

	// LogEntriesSlackMin is how many entries beyond those kept for slow followers the memory log gathers before it is
	// cut. It is etcd's number: raft sends whatever is in memory, even where a snapshot is smaller.
	LogEntriesSlackMin = 100
	// A log that keeps more than the default gathers 1/LogEntriesSlackPart of that, and at most LogEntriesSlack.
	LogEntriesSlackPart = CatchUpEntriesDefault / LogEntriesSlackMin
	LogEntriesSlack     = 1024
	// LogCutBytesMax is how much is cut off the memory log before the rest is copied, which frees it.
	LogCutBytesMax = 1 << 20
	// logBytesBacklogMax bounds a follower's log in memory while its apply is behind.
	logBytesBacklogMax = 256 << 20
	// LogBytesMax bounds the applied entries kept in memory for slow followers, whatever their number. One that is
	// further behind is served from the WAL or gets a snapshot.
	LogBytesMax = wal.AppliedBytesMax
	// LogBytesAlone is the same while no live follower needs them, if the member is alone or serves others from its WAL.
	LogBytesAlone = 2 << 20
	// RecentBytesMin is sent from the WAL to any member that etcd would serve from memory, whatever the flags and the
	// quota are. A short interruption must not cost a snapshot.
	RecentBytesMin = 8 << 20
	// SnapshotBytesMin is what a snapshot counts for however small the database is: it takes round trips and syncs.
	SnapshotBytesMin = 1 << 20
	// CatchUpBytesMin is sent from the WAL to a follower that etcd would serve from memory. The default --max-wals keeps
	// as much.
	CatchUpBytesMin = 256 << 20
	// CatchUpBytesEtcd is what a returning etcd member is sent from the WAL. It needs about three times as much memory.
	CatchUpBytesEtcd = 64 << 20

	// ReadRetryPart is the part of the request timeout after which a round without an answer is asked again. etcd asks
	// again after 500 ms of 7 s.
	ReadRetryPart = 14
	// BurstAppends is how many appends wait for the disk in a burst.
	BurstAppends = 4
	// ReadOverlapsPerTick bounds the rounds that start in one tick while another is out.
	ReadOverlapsPerTick = 20
	// SnapshotPauseElectionsMax is the longest pause after a snapshot that could not be sent, in election timeouts.
	SnapshotPauseElectionsMax = 32
	// SnapshotsAskedMax is how many may wait for a snapshot that is taken before its time. backend asks for one at a time.
	SnapshotsAskedMax = 1
	// MessageOverheadBytes is what a message counts for beyond its data: the struct, the reply, the decoded request.
	MessageOverheadBytes = 256

	// SnapshotCountDefault is etcd's --snapshot-count.
	SnapshotCountDefault = 10_000
	// CatchUpEntriesDefault is etcd's --snapshot-catchup-entries.
	CatchUpEntriesDefault = 5000
	// MaxRequestBytesDefault is etcd's --max-request-bytes.
	MaxRequestBytesDefault = 1.5 * 1024 * 1024
	// HealthyTime is for how long a member must have been reached before it counts as running. etcd's number.
	HealthyTime = 5 * time.Second
	// MaxLearnersDefault is etcd's --max-learners.
	MaxLearnersDefault = 1
)

// Limits that raft shares with the wal actor and the client.
const (
	// SnapshotRetryTicksMin and SnapshotRetryTicksMax bound the back-off after a snapshot whose file found no room.
	SnapshotRetryTicksMin = 10
	SnapshotRetryTicksMax = 300
	// EntryOverheadBytes is what an entry counts for beyond its data: the struct, its pointers, the frame.
	EntryOverheadBytes = wal.EntryOverheadBytes
	// WindowFreeBytes is the size up to which a forwarded proposal never waits for the leader's apply.
	WindowFreeBytes = 4 << 10
)
