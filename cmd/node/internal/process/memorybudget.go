package process

import "troupe/raftactor"

const (
	// indexDivisor gives the part of the limit that is left for the index, the leases and garbage.
	indexDivisor = 8
	// runtimeBytes is what an idle member takes.
	runtimeBytes = 16 << 20
	// clientBytesMin serves about 500 connections with a watch each.
	clientBytesMin = 32 << 20
)

// MemoryBudget holds the size of every cache and queue that follows the memory limit, in bytes. In the zero value, each
// package uses its default.
type MemoryBudget struct {
	Gateway, ValueCache, Unwritten   int64
	proposals, raftLog, raftBacklog  int64
	WatchRings, WatchQueues, gcSlack int64
	// Clients is for connections, calls and queued requests. It alone has no upper bound, because it is what refuses.
	Clients int64
}

// BudgetFor divides the memory limit. cmd/node/DESIGN.md has the same table.
//
// All parts must fit together, because several floods at once fill them all. Clients get what the caches and queues
// leave, apart from the member's own needs. No part refuses a request for its size alone.
func BudgetFor(limit int64) MemoryBudget {
	part := func(divisor, leastMiB, mostMiB int64) int64 {
		return min(max(limit/divisor, leastMiB<<20), mostMiB<<20)
	}
	b := MemoryBudget{
		Gateway:     part(6, 16, 1024),
		ValueCache:  part(16, 2, 128),
		Unwritten:   part(32, 4, 64), // at least twice what makes a commit due
		proposals:   part(32, 16, 64),
		raftLog:     part(64, 2, 64),
		raftBacklog: part(16, 20, 256), // at least the log and the appends in flight
		WatchRings:  part(32, 8, 96),   // at least two streams' worth
		WatchQueues: part(128, 2, 32),
		gcSlack:     part(4, 4, heapSlackBytes>>20),
	}
	left := limit - limit/indexDivisor - runtimeBytes - b.total()
	b.Clients = max(min(left/9*8, limit/2), clientBytesMin) // the ninth part is their reserve
	return b
}

// total is what all parts hold when they are full, including the eighth that Lease calls and operators may add to
// Clients. The collector's slack is no part: it gives way at the limit.
func (b *MemoryBudget) total() int64 {
	return b.Clients + b.Clients/8 + b.Gateway + b.ValueCache + b.Unwritten + b.proposals + b.raftLog + b.raftBacklog +
		b.WatchRings + b.WatchQueues
}

// Raft returns raft's parts of the budget.
func (b *MemoryBudget) Raft() raftactor.Memory {
	return raftactor.Memory{Proposals: b.proposals, Log: b.raftLog, Backlog: b.raftBacklog}
}
