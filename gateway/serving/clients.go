package serving

import "sync/atomic"

// Clients counts how clients use this member, whether or not it can serve them. Raft reads it to decide who should
// lead. Health probes and status calls are not counted.
type Clients struct {
	calls atomic.Uint64
	open  atomic.Int64
}

// Call counts a call or the start of a stream.
func (c *Clients) Call() { c.calls.Add(1) }

// AddOpen changes the number of streams, and of calls that wait for other clients.
func (c *Clients) AddOpen(change int64) { c.open.Add(change) }

// Counts returns the calls since the member's start, and what is open now.
func (c *Clients) Counts() (calls uint64, open int64) { return c.calls.Load(), c.open.Load() }
