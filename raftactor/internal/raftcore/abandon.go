package raftcore

import "troupe/raftactor/internal/rafterr"

// A write that has not left this member is dropped once its caller has left. That caller may have sent a newer write
// through another member, which the older one would overwrite.
//
// Suppose m3 is cut off, and holds a put of "old" until it knows a leader. The client gives up, and writes "new"
// through m1. When the network heals, m3 must not forward "old".
//
// The rule stands where a write leaves, not where it waits. Every proposal, be it new, returned or repeated, passes the
// queue on its way to the log or to the transport, and the queue asks its caller in the turn in which it goes.

// Caller is whoever waits for a proposal. A context.Context is one. It is asked from any goroutine, and must not wait.
type Caller interface {
	// Err is nil until the caller has left.
	Err() error
}

// abandoned reports whether the proposal's caller has left.
func (m *Propose) abandoned() bool { return m.Caller != nil && m.Caller.Err() != nil }

// dropAbandoned ends a proposal of which no copy can commit. The client has counted it as failed.
func (c *Core) dropAbandoned(m *Propose) {
	c.proposals.drop(m)
	c.emit(Refuse{m.Answer, rafterr.ErrNeverProposed})
}
