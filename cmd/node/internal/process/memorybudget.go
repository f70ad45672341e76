package process

import "troupe/raftactor"

// WatchRingBytesMin is what the watch rings keep however short memory is: a few of the largest events.
const WatchRingBytesMin = 8 << 20

// MemoryBudget holds the bounds of the value cache and of the queues, in bytes. In the zero value, each package uses
// its default.
type MemoryBudget struct {
	ValueCache, Unwritten           int64
	proposals, raftLog, raftBacklog int64
	WatchQueues                     int64
}

// BudgetFor returns the bounds of a member that has so much memory to spare. cmd/node/DESIGN.md has the same table.
//
// Nothing is set aside for them: what the queues really hold is measured. Each stops where more would not make the
// member faster, and no bound refuses a request for its size alone.
func BudgetFor(spare int64) MemoryBudget {
	part := func(divisor, leastMiB, mostMiB int64) int64 {
		return min(max(spare/divisor, leastMiB<<20), mostMiB<<20)
	}
	return MemoryBudget{
		ValueCache:  spare / 12,      // --value-cache-bytes bounds it
		Unwritten:   part(32, 4, 64), // at least twice what makes a commit due
		proposals:   part(32, 16, 64),
		raftLog:     part(64, 2, 64),
		raftBacklog: part(16, 20, 256), // at least the log and the appends in flight
		WatchQueues: part(128, 2, 32),
	}
}

// Raft returns raft's parts of the budget.
func (b *MemoryBudget) Raft() raftactor.Memory {
	return raftactor.Memory{Proposals: b.proposals, Log: b.raftLog, Backlog: b.raftBacklog}
}
