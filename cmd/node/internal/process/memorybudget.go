package process

import "troupe/raftactor"

// WatchRingBytesMin is the memory that the ring buffers of watch events may keep even in a shortage. It is enough for a
// few events of the largest size.
const WatchRingBytesMin = 8 << 20

// MemoryBudget holds the bounds of the value cache and of the queues, in bytes. In the zero value, each package uses
// its default.
type MemoryBudget struct {
	ValueCache, Unwritten           int64
	proposals, raftLog, raftBacklog int64
	WatchQueues                     int64
}

// BudgetFor returns the size limits of the value cache and the queues for a member with spare bytes of free memory.
// cmd/node/DESIGN.md has the same table.
//
// The limits reserve no memory, because MemoryPool measures what the queues really hold. Each queue's limit is capped
// at the size beyond which the member would not get faster. No limit rejects a request merely because that one request
// is large.
func BudgetFor(spare int64) MemoryBudget {
	part := func(divisor, leastMiB, mostMiB int64) int64 {
		return min(max(spare/divisor, leastMiB<<20), mostMiB<<20)
	}
	return MemoryBudget{
		ValueCache:  spare / 12,      // also capped by --value-cache-bytes
		Unwritten:   part(32, 4, 64), // at least twice the amount of data that triggers a database commit
		proposals:   part(32, 16, 64),
		raftLog:     part(64, 2, 64),
		raftBacklog: part(16, 20, 256), // at least the raft log in memory plus the appends in flight
		WatchQueues: part(128, 2, 32),
	}
}

// Raft returns the limits that apply to the raft actor.
func (b *MemoryBudget) Raft() raftactor.Memory {
	return raftactor.Memory{Proposals: b.proposals, Log: b.raftLog, Backlog: b.raftBacklog}
}
