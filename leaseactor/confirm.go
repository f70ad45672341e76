package leaseactor

import (
	"slices"

	"troupe/actors"
	"troupe/proto"
)

// confirmation tracks the ReadIndex rounds that confirm this member's leadership.
//
// If a quorum confirms a round, any successor is elected after the round began, and it adds an election timeout to
// every lease. A TTL promised within half an election timeout of that beginning therefore holds on the successor too,
// however fast the election is. The other half is margin for the answer to reach the client.
//
// A round that began after a request arrived answers it however long the round takes: any successor is elected after
// the request was sent, and restarts the lease in full. "No such lease" always needs such a round, because a successor
// may have granted the lease already.
//
// A deposed leader's round succeeds too: raft passes it on to the new leader. That is safe because raft publishes its
// status before it answers, and the actor reads the status before each message and drops the rounds of an ended term.
type confirmation struct {
	round        uint64  // the number of the newest round
	out          []round // not answered yet, oldest first
	trustedUntil moment
	next         []asking // came after the newest round began
}

// round is one question to the quorum, with the requests that wait for it.
type round struct {
	number uint64
	began  moment
	asked  []asking
}

// asking is a request that waits for a round: renewals of a lease, or one lookup of its remaining time.
type asking struct {
	id      proto.LeaseID
	replies []actors.Reply[int64]
	left    actors.Reply[Remaining]
}

// trusted reports whether a round of this term is recent enough for a positive TTL.
func (c *core) trusted() bool { return c.now < c.trustedUntil }

// ask begins a round if a request waits. On a slow network rounds overlap, so that no request waits for two.
func (c *core) ask() {
	if len(c.next) > 0 && (len(c.out) == 0 || c.now-c.out[len(c.out)-1].began >= c.trust/roundsPerTrustMax) {
		c.beginRound()
	}
}

// confirmAhead begins a round when the last one is half used up, so that frequent renewals never wait.
func (c *core) confirmAhead() {
	if len(c.out) == 0 && c.trusted() && c.trustedUntil-c.now <= c.trust/2 {
		c.beginRound()
	}
}

func (c *core) beginRound() {
	c.round++
	c.out, c.next = append(c.out, round{c.round, c.now, c.next}), nil
	c.emit(confirm{c.round})
}

// find returns the position of a round in out, or -1 if it belongs to an ended term.
func (c *core) find(number uint64) int {
	return slices.IndexFunc(c.out, func(r round) bool { return r.number == number })
}

// confirmed takes the answer to a round. If the round failed, its requests get ErrNotPrimary, on which callers look for
// the leader and retry.
func (c *core) confirmed(number uint64, err error) {
	i := c.find(number)
	if i < 0 {
		return
	}
	done := c.out[i]
	c.out = slices.Delete(c.out, i, i+1)
	if err == nil {
		c.trustedUntil = max(c.trustedUntil, done.began+c.trust)
	} else {
		err = ErrNotPrimary
	}
	for _, r := range done.asked {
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
