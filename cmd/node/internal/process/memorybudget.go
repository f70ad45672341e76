package process

import "troupe/raftactor"

// MemoryBudget holds the size of every cache and queue that follows the memory limit, in bytes. In the zero value, each
// package uses its default.
type MemoryBudget struct {
	Gateway, ValueCache, Unwritten   int64
	proposals, raftLog, raftBacklog  int64
	WatchRings, WatchQueues, gcSlack int64
	// Clients is for connections, calls and queued requests. It alone has no upper bound, because it is what refuses.
	Clients int64
}

// BudgetFor divides the memory limit. docs/limits.md has the same table.
//
// The caches and queues add up to about 80 % of the limit. They are seldom full together, because the backlog,
// the rings and the gateway's shares each need a different kind of overload. None refuses a request for its size alone.
func BudgetFor(limit int64) MemoryBudget {
	part := func(divisor, leastMiB, mostMiB int64) int64 {
		return min(max(limit/divisor, leastMiB<<20), mostMiB<<20)
	}
	return MemoryBudget{
		Clients:     max(limit/2, 40<<20),
		Gateway:     part(4, 32, 1024),
		ValueCache:  part(8, 2, 128),
		Unwritten:   part(16, 4, 64), // at least twice what makes a commit due
		proposals:   part(8, 16, 64),
		raftLog:     part(32, 2, 64),
		raftBacklog: part(8, 20, 256), // at least the log and the appends in flight
		WatchRings:  part(16, 8, 96),  // at least two streams' worth
		WatchQueues: part(64, 2, 32),
		gcSlack:     part(4, 4, heapSlackBytes>>20),
	}
}

// Raft returns raft's parts of the budget.
func (b *MemoryBudget) Raft() raftactor.Memory {
	return raftactor.Memory{Proposals: b.proposals, Log: b.raftLog, Backlog: b.raftBacklog}
}
