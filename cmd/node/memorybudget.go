package node

import "troupe/raftactor"

// memoryBudget holds the size of every cache and queue that follows the memory limit, in bytes. In the zero value, each
// package uses its default.
type memoryBudget struct {
	gateway, valueCache, unwritten   int64
	proposals, raftLog, raftBacklog  int64
	watchRings, watchQueues, gcSlack int64
}

// budgetFor divides Go's memory limit, which is math.MaxInt64 if there is none. docs/limits.md has the same table.
//
// The parts other than gcSlack add up to about 80 % of the limit. They are seldom full together, because the backlog,
// the rings and the gateway's shares each need a different kind of overload. None refuses a request for its size alone.
func budgetFor(limit int64) memoryBudget {
	part := func(divisor, leastMiB, mostMiB int64) int64 {
		return min(max(limit/divisor, leastMiB<<20), mostMiB<<20)
	}
	return memoryBudget{
		gateway:     part(4, 32, 1024),
		valueCache:  part(8, 2, 128),
		unwritten:   part(16, 4, 64), // at least twice what makes a commit due
		proposals:   part(8, 16, 64),
		raftLog:     part(32, 2, 64),
		raftBacklog: part(8, 20, 256), // at least the log and the appends in flight
		watchRings:  part(16, 8, 96),  // at least two streams' worth
		watchQueues: part(64, 2, 32),
		gcSlack:     part(4, 4, heapSlackBytes>>20),
	}
}

func (b *memoryBudget) raft() raftactor.Memory {
	return raftactor.Memory{Proposals: b.proposals, Log: b.raftLog, Backlog: b.raftBacklog}
}
