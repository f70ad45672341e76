package limits

import (
	"cmp"
	"sync/atomic"

	"troupe/raftactor/internal/wal"
)

// EntryBytesMax bounds the data of an entry, whatever Config.MaxRequestBytes says. With its headers, an entry must fit
// into a WAL record and a peer message.
const EntryBytesMax = wal.RecordBytesMax - 1<<20

// Memory bounds what raft holds, in bytes. Zero means the default. No bound refuses a single entry for its size.
type Memory struct {
	// Proposals bounds the proposals without an answer.
	Proposals int64
	// Log bounds the applied entries that are kept for slow followers.
	Log int64
	// Backlog bounds a follower's log in memory while its apply is behind.
	Backlog int64
}

// LiveMemory holds the bounds that any goroutine may change while raft runs. In the zero value none is set.
type LiveMemory struct {
	proposals, log, backlog atomic.Int64
}

// Set replaces the configured Memory. A bound that is not positive returns to its configured value.
func (l *LiveMemory) Set(m Memory) {
	l.proposals.Store(max(m.Proposals, 0))
	l.log.Store(max(m.Log, 0))
	l.backlog.Store(max(m.Backlog, 0))
}

// Bytes are the limits in bytes that depend on the configuration. The zero value gives the defaults.
type Bytes struct {
	Memory
	// RaisedBy is how far MaxRequestBytes exceeds its default. Queues grow by as much, so that the largest request
	// and ordinary traffic do not shut each other out.
	RaisedBy int
	// Live overrides Memory where it is set. It may be nil.
	Live *LiveMemory
}

// NewBytes returns the limits of a member with that Config.Memory and Config.MaxRequestBytes.
func NewBytes(m Memory, requestBytesMax int) Bytes {
	return Bytes{Memory: m, RaisedBy: max(0, requestBytesMax-MaxRequestBytesDefault)}
}

// LogBytes is the current Memory.Log or its default.
func (b Bytes) LogBytes() uint64 {
	configured := cmp.Or(b.Log, LogBytesMax)
	if b.Live == nil {
		return uint64(configured)
	}
	bytes := cmp.Or(b.Live.log.Load(), configured)
	// Applied entries count in the backlog. If they filled it, a follower would drop every append that arrives while
	// it applies the previous one.
	if backlog := b.Live.backlog.Load(); backlog > 0 {
		bytes = min(bytes, backlog/2)
	}
	return uint64(bytes)
}

// BacklogBytes is the current Memory.Backlog or its default.
func (b Bytes) BacklogBytes() uint64 {
	configured := cmp.Or(b.Backlog, logBytesBacklogMax)
	if b.Live == nil {
		return uint64(configured)
	}
	return uint64(cmp.Or(b.Live.backlog.Load(), configured))
}

// Pending bounds the proposals without an answer, and the normal lane of raft's mailbox.
func (b Bytes) Pending() int {
	bytes := cmp.Or(b.Proposals, ProposalsPendingBytesMax)
	if b.Live != nil {
		bytes = cmp.Or(b.Live.proposals.Load(), bytes)
	}
	return min(int(bytes)+b.RaisedBy, b.pendingMax())
}

func (b Bytes) pendingMax() int {
	return max(int(b.Proposals), ProposalsPendingBytesMax) + b.RaisedBy
}

// Uncommitted is raft's MaxUncommittedEntriesSize, which counts a leader's entries until they are applied. Beyond it
// raft refuses everything, so it is above all that a member admits itself.
func (b Bytes) Uncommitted() uint64 {
	return uint64(b.pendingMax()) + ProposalsOwnBytesMax + 2*CommittedBytesMax
}
