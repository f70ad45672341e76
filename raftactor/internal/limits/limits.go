package limits

import (
	"time"

	"troupe/raftactor/internal/wal"
)

// Limits of the raft and apply actors. The wal actor has its own.
const (
	// MessageBytesMax is raft's MaxSizePerMsg, the size of the entries in one append message. etcd uses the same value.
	MessageBytesMax = 1 << 20
	// MessagesInFlightMax is raft's MaxInflightMsgs, the number of unacknowledged append messages to one follower. etcd
	// uses the same value.
	MessagesInFlightMax = 512
	// BytesInFlightMax is raft's MaxInflightBytes, the size of the unacknowledged append messages to one follower. It
	// therefore also limits what queues up in a slow follower's mailbox.
	BytesInFlightMax = 16 << 20
	// ForwardedBytesMax limits the proposals that other members have forwarded and that raft has not accepted yet.
	ForwardedBytesMax = 2 * TurnBytesMax
	// CommittedBytesMax is raft's MaxCommittedSizePerReady, the size of the entries that were handed to the apply actor
	// and that the store has not yet applied and made visible to reads. It limits what the apply actor and the store's
	// mailbox can hold. It is the size of four append messages, which keeps the store busy while the next message is
	// filled.
	CommittedBytesMax = 4 << 20
	// ApplyGapMax is the number of committed entries that may wait to be applied before new proposals are rejected. etcd
	// uses the same value.
	ApplyGapMax = 5000
	// ApplyGapPriorityMax replaces ApplyGapMax for lease revocations if the feature gate PriorityRequest is on, because
	// ending leases reduces the load. etcd uses the same value.
	ApplyGapPriorityMax = 2 * ApplyGapMax
	// ApplyGapTracked is added to ApplyGapMax and ApplyGapPriorityMax for proposals from the gateway. The gateway limits
	// its writes in flight itself, to fewer than this number.
	ApplyGapTracked = 16_000
	// BatchesOutstandingMax is the number of batches that may have been handed to the apply actor but that the store has
	// not yet applied and made visible to reads. Entries that are committed meanwhile wait in raft, and then form one
	// batch. A higher limit would only make the batches smaller.
	BatchesOutstandingMax = 4
	// ProposalsPendingMax limits the number of proposals that wait for their response. It is higher than what ApplyGapMax
	// lets through, so it is reached only when there is no leader or the disk is slow.
	ProposalsPendingMax = 32_768
	// ProposalsPendingBytesMax limits the encoded size of the proposals that wait for their response. It is enough for
	// over 40 requests of the default maximum size.
	ProposalsPendingBytesMax = 64 << 20
	// ProposalsOwnMax is how many of the member's own proposals may be pending, in addition to the proposals of clients.
	// Own proposals are those that a leader makes for its current term (see Client.ProposeInTerm): revocations of expired
	// leases, lease checkpoints, automatic compactions, and changes of the cluster version or the downgrade state. They
	// have a separate limit so that clients cannot keep a lease alive by flooding the member with writes. leaseactor has
	// at most a few hundred pending at a time.
	ProposalsOwnMax = 1024
	// ProposalsOwnBytesMax is the additional byte limit for the member's own proposals (see ProposalsOwnMax), which are
	// small.
	ProposalsOwnBytesMax = 4 << 20
	// ConfChangesWaitingMax limits the membership changes that are queued behind the current change. A low limit is
	// enough, because each change takes only one commit, and operators make few of them.
	ConfChangesWaitingMax = 64
	// TransfersWaitingMax limits the requests for a leadership transfer that wait for the transfer to end.
	TransfersWaitingMax = 64
	// ReadsWaitingMax limits the linearizable reads that wait for a ReadIndex round.
	ReadsWaitingMax = 65_536

	// InboxControlMessagesMax limits the messages in the control lane of raft's mailbox, the queue that clients' requests
	// cannot fill. Completion messages, with which other actors report finished work, must always fit. There is one for
	// each batch of the wal actor, up to BatchesOutstandingMax from the store, one for each conf change in those batches,
	// and one checkpoint every 100 ms. All of those senders stop making progress while raft does not handle its mailbox,
	// so their messages cannot pile up.
	InboxControlMessagesMax = 65_536
	// InboxPeerControlMax is the depth of the control lane beyond which messages from peers are dropped.
	InboxPeerControlMax = 4096
	// InboxOwnControlMax is how much of the control lane the member's own proposals (see ProposalsOwnMax) may fill.
	InboxOwnControlMax = 2 * ProposalsOwnMax
	// InboxPeerBytesMax limits the size of the leader's entries in the control lane. The last accepted message may exceed
	// the limit.
	InboxPeerBytesMax = 2 * BytesInFlightMax
	// InboxControlBytesMax limits the control lane in bytes. It leaves space for completion messages even after a peer's
	// message of the largest size.
	InboxControlBytesMax = 64<<20 + InboxPeerBytesMax + wal.RecordBytesMax
	// InboxMessagesMax limits the messages in the normal lane of raft's mailbox, which has reads and proposals, including
	// forwarded proposals.
	InboxMessagesMax = 16_384
	// TurnMessagesMax limits the messages that the raft actor handles in one turn, so that a flood of requests does not
	// delay ticks and completion messages.
	TurnMessagesMax = 2048
	// TurnBytesMax limits the bytes that the raft actor handles in one turn. That also limits one batch of proposals to
	// raft, and one append to the log.
	TurnBytesMax = 8 << 20

	// ApplyInboxMessagesMax limits the apply actor's mailbox. The limit is never reached, because raft hands over at most
	// BatchesOutstandingMax batches.
	ApplyInboxMessagesMax = 4 * BatchesOutstandingMax
	// ApplyInboxBytesMax limits the apply actor's mailbox in bytes. It is far above CommittedBytesMax plus the one entry
	// that may exceed that limit.
	ApplyInboxBytesMax = 1 << 30

	// LogEntriesSlackMin is how many surplus entries the in-memory log accumulates by default before it is truncated.
	// Surplus entries are the applied entries beyond those that are kept for slow followers. A log that is configured
	// to keep more entries gets a larger surplus, and a log that exceeds its limit in bytes is truncated sooner.
	//
	// etcd uses the same value. The value matters because raft sends a follower whatever entries are in memory, even if
	// a snapshot would be smaller.
	LogEntriesSlackMin = 100
	// If the log is configured to keep more entries for slow followers than the default, the surplus is that number of
	// entries divided by LogEntriesSlackPart, but at most LogEntriesSlack.
	LogEntriesSlackPart = CatchUpEntriesDefault / LogEntriesSlackMin
	LogEntriesSlack     = 1024
	// LogCutBytesMax is how many bytes are truncated from the in-memory log before the remaining entries are copied to a
	// new slice. Only that copy frees the memory of the truncated entries.
	LogCutBytesMax = 1 << 20
	// logBytesBacklogMax limits a follower's in-memory log while the follower is behind with applying entries.
	logBytesBacklogMax = 256 << 20
	// LogBytesMax limits the size of the applied entries that are kept in memory for slow followers, whatever their
	// number. A follower that is further behind is served from the WAL, or gets a snapshot.
	LogBytesMax = wal.AppliedBytesMax
	// LogBytesAlone replaces LogBytesMax while no live follower needs the applied entries, if the member has no peers or
	// serves lagging followers from its WAL.
	LogBytesAlone = 2 << 20
	// RecentBytesMin is the size of the entries that the leader sends from its WAL, if the WAL has them, instead of a
	// snapshot. That holds for a member that lacks at most Config.CatchUpEntries entries, which etcd would still send from
	// memory. It applies however low the quota and Config.CatchUpBytes are, unless the latter is 0. A short interruption
	// must not cause a snapshot.
	RecentBytesMin = 8 << 20
	// SnapshotBytesMin is the minimum size that is assumed for a snapshot when its cost is compared with sending entries.
	// Even the snapshot of a tiny database takes round trips and syncs.
	SnapshotBytesMin = 1 << 20
	// CatchUpBytesMin is the size of the entries that the leader prefers to send from its WAL, instead of a snapshot, to a
	// follower that lacks at most Config.CatchUpEntries entries, which etcd would still send from memory. A lower
	// Config.CatchUpBytes takes precedence, unless the follower has stayed live while it fell behind, or has just been
	// sent a snapshot. The default --max-wals keeps CatchUpBytesMin of entries.
	CatchUpBytesMin = 256 << 20
	// CatchUpBytesEtcd limits the entries that are sent from the WAL to an etcd member that returns after an absence. That
	// member needs about three times as much memory for them.
	CatchUpBytesEtcd = 64 << 20

	// ReadRetryPart divides the request timeout to give the time after which a ReadIndex round without a response is sent
	// again. That time is at most an election timeout. The divisor matches etcd, which retries after 500 ms with a request
	// timeout of 7 s.
	ReadRetryPart = 14
	// BurstAppends is the number of appends waiting for the disk from which raft considers itself in a burst of writes.
	BurstAppends = 4
	// ReadOverlapsPerTick limits the ReadIndex rounds that start within one tick while another round is in flight.
	ReadOverlapsPerTick = 20
	// SnapshotPauseElectionsMax is the longest pause after a snapshot that could not be sent, in election timeouts.
	SnapshotPauseElectionsMax = 32
	// SnapshotsAskedMax limits the pending PassSnapshot requests, which ask raft to take a snapshot early. The backend
	// actor sends only one at a time.
	SnapshotsAskedMax = 1
	// MessageOverheadBytes is the memory that is charged for a mailbox message in addition to its data. It covers the
	// struct, the reply and the decoded request.
	MessageOverheadBytes = 256

	// SnapshotCountDefault is etcd's --snapshot-count.
	SnapshotCountDefault = 10_000
	// CatchUpEntriesDefault is etcd's --snapshot-catchup-entries.
	CatchUpEntriesDefault = 5000
	// MaxRequestBytesDefault is etcd's --max-request-bytes.
	MaxRequestBytesDefault = 1.5 * 1024 * 1024
	// HealthyTime is how long a member must have been reachable before it counts as running. etcd uses the same value.
	HealthyTime = 5 * time.Second
	// MaxLearnersDefault is etcd's --max-learners.
	MaxLearnersDefault = 1
)

// Limits that raft shares with the wal actor and the client.
const (
	// SnapshotRetryTicksMin and SnapshotRetryTicksMax bound the back-off after a snapshot file could not be written
	// because the disk was full.
	SnapshotRetryTicksMin = 10
	SnapshotRetryTicksMax = 300
	// EntryOverheadBytes is the size that is charged for an entry in addition to its data. It covers the struct, its
	// pointers and the frame.
	EntryOverheadBytes = wal.EntryOverheadBytes
	// WindowFreeBytes is the size up to which the leader accepts a forwarded proposal at once. A larger proposal may have
	// to wait until the leader has applied more entries.
	WindowFreeBytes = 4 << 10
)
