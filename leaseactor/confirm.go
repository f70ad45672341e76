package leaseactor

import (
	"troupe/actors"
	"troupe/proto"
)

// confirmation tracks the ReadIndex rounds that confirm this member's leadership.
//
// If a quorum confirms a round, any successor is elected after the round began, and it adds an election timeout to
// every lease. A TTL promised within half an election timeout of that beginning therefore holds on the successor too,
// however fast the election is. The other half is margin for the answer to reach the client.
//
// "No such lease" needs a round that began after the request, because a successor may have granted the lease already.
//
// A deposed leader's round succeeds too: raft passes it on to the new leader. That is safe because raft publishes its
// status before it answers, and the actor reads the status before each message and drops the rounds of an ended term.
type confirmation struct {
	round        uint64
	out          bool   // the round is not answered yet
	began        moment // of the round
	trustedUntil moment
	asked        []asking // covered by the round that is out
	next         []asking // came after it began
}

// asking is a request that waits for a round: renewals of a lease, or one lookup of its remaining time.
type asking struct {
	id      proto.LeaseID
	replies []actors.Reply[int64]
	left    actors.Reply[Remaining]
}

// trusted reports whether a round of this term is recent enough for a positive TTL.
func (c *core) trusted() bool { return c.now < c.trustedUntil }

// ask begins a round if none is out and a request waits.
func (c *core) ask() {
	if !c.out && len(c.next) > 0 {
		c.beginRound()
	}
}

// confirmAhead begins a round when the last one is half used up, so that frequent renewals never wait.
func (c *core) confirmAhead() {
	if !c.out && c.trusted() && c.trustedUntil-c.now <= c.trust/2 {
		c.beginRound()
	}
}

func (c *core) beginRound() {
	c.asked, c.next = c.next, nil
	c.round++
	c.out, c.began = true, c.now
	c.emit(confirm{c.round})
}

// confirmed takes the answer to a round. If the round failed or took too long, its requests get ErrNotPrimary, on which
// callers look for the leader and retry.
func (c *core) confirmed(round uint64, err error) {
	if round != c.round || !c.out {
		return
	}
	if err == nil {
		c.trustedUntil = c.began + c.trust
	}
	if err != nil || !c.trusted() {
		err = ErrNotPrimary
	}
	asked := c.asked
	c.asked, c.out = nil, false
	for _, r := range asked {
		c.waiting -= len(r.replies)
		switch {
		case r.left.Valid():
			c.waiting--
			c.report(r.id, r.left, err)
		case err != nil:
			c.refuse(r.id, r.replies, err)
		case c.leases[r.id] == nil:
			c.emit(answer{id: r.id, replies: r.replies})
		default:
			c.renew(r.id, r.replies, true)
		}
	}
	c.ask()
}
