package serving

import "sync/atomic"

// Clients counts the calls and streams of this member's clients, whether or not the member can serve them. Raft uses
// the counts to decide which member should lead. Health probes, status calls, snapshots and the maintenance of this
// member are not counted.
type Clients struct {
	calls atomic.Uint64
	open  atomic.Int64
}

// Call counts a call or the start of a stream.
func (c *Clients) Call() { c.calls.Add(1) }

// AddOpen adds change to the number of open streams and of calls that wait for other clients, such as Lock.
func (c *Clients) AddOpen(change int64) { c.open.Add(change) }

// Counts returns the number of calls since the member's start, and the current number of open streams and waiting
// calls.
func (c *Clients) Counts() (calls uint64, open int64) { return c.calls.Load(), c.open.Load() }
