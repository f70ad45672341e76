package limits

import (
	"cmp"
	"sync/atomic"

	"troupe/raftactor/internal/wal"
)

// EntryBytesMax limits the size of an entry's data, even if Config.MaxRequestBytes is higher. With its headers, an
// entry must fit into a WAL record and into a peer message.
const EntryBytesMax = wal.RecordBytesMax - 1<<20

// Memory limits the memory that raft uses, in bytes. A zero field means the default. A single entry is never rejected
// just because it is larger than one of these limits.
type Memory struct {
	// Proposals limits the pending proposals, which have not had their response yet.
	Proposals int64
	// Log bounds the applied entries that are kept for slow followers.
	Log int64
	// Backlog limits a follower's in-memory log while the follower is behind with applying entries.
	Backlog int64
}

// LiveMemory holds overrides of Memory that any goroutine may change while raft runs. The zero value overrides nothing.
type LiveMemory struct {
	proposals, log, backlog atomic.Int64
}

// Set overrides the configured Memory. A field of m that is not positive restores the configured value.
func (l *LiveMemory) Set(m Memory) {
	l.proposals.Store(max(m.Proposals, 0))
	l.log.Store(max(m.Log, 0))
	l.backlog.Store(max(m.Backlog, 0))
}

// Bytes are the limits in bytes that depend on the configuration. The zero value gives the defaults.
type Bytes struct {
	Memory
	// RaisedBy is the amount by which MaxRequestBytes exceeds its default. The queue limits grow by the same amount, so
	// that a request of the largest size and ordinary traffic do not crowd each other out.
	RaisedBy int
	// Live overrides Memory where it is set. It may be nil.
	Live *LiveMemory
}

// NewBytes returns the limits of a member with that Config.Memory and Config.MaxRequestBytes.
func NewBytes(m Memory, requestBytesMax int) Bytes {
	return Bytes{Memory: m, RaisedBy: max(0, requestBytesMax-MaxRequestBytesDefault)}
}

// LogBytes returns the value of Memory.Log that is currently in effect, or its default.
func (b Bytes) LogBytes() uint64 {
	configured := cmp.Or(b.Log, LogBytesMax)
	if b.Live == nil {
		return uint64(configured)
	}
	bytes := cmp.Or(b.Live.log.Load(), configured)
	// Applied entries count toward Memory.Backlog, the limit on a follower's whole in-memory log, so let them use at most
	// half of it. If they filled it, a follower would drop every append that arrives while it is applying the previous
	// append.
	if backlog := b.Live.backlog.Load(); backlog > 0 {
		bytes = min(bytes, backlog/2)
	}
	return uint64(bytes)
}

// BacklogBytes returns the value of Memory.Backlog that is currently in effect, or its default.
func (b Bytes) BacklogBytes() uint64 {
	configured := cmp.Or(b.Backlog, logBytesBacklogMax)
	if b.Live == nil {
		return uint64(configured)
	}
	return uint64(cmp.Or(b.Live.backlog.Load(), configured))
}

// Pending returns the byte limit for pending proposals, which also applies to the normal lane of raft's mailbox.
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

// Uncommitted returns the value for raft's MaxUncommittedEntriesSize. A leader's entries count toward that limit until
// they are applied. Beyond the limit raft drops every proposal, so the value is higher than the total that the member's
// own limits admit.
func (b Bytes) Uncommitted() uint64 {
	return uint64(b.pendingMax()) + ProposalsOwnBytesMax + 2*CommittedBytesMax
}
