package leaseactor

import "time"

// Inspection is what an operator sees of the leases of a primary; of another member all of it is zero.
type Inspection struct {
	// Leases are those whose time this member keeps, the overdue ones included.
	Leases int
	// Overdue are those that have expired and are not revoked yet: Queued ones wait for their turn, RevokesInFlight are
	// with raft, and others wait a little because raft refused them.
	Overdue, Queued, RevokesInFlight int
	// RevokeWindow is how many revocations may be with raft at present.
	RevokeWindow int
	// OldestOverdue is the time since the expiry of the lease that is overdue for longest; 0 when none is.
	OldestOverdue time.Duration
	// Waiting are the renewals and questions that wait for a revocation or for leadership to be confirmed.
	Waiting int
}

// inspection is what is published of Inspection: the oldest expiry in the place of its age, so that the age grows while
// the actor does nothing.
type inspection struct {
	Inspection
	oldest moment // 0: none is overdue
}

func (c *core) inspect() inspection {
	if !c.primary() {
		return inspection{}
	}
	i := inspection{Inspection: Inspection{
		Leases: len(c.leases), Overdue: c.overdue.Len(), Queued: c.queued, RevokesInFlight: c.pace.inFlight,
		RevokeWindow: c.pace.limit(), Waiting: c.waiting,
	}}
	if first := c.overdue.Front(); first != nil {
		i.oldest = c.deadline(first.Value.(*lease))
	}
	return i
}
