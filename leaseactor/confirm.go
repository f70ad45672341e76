package leaseactor

import (
	"slices"

	"troupe/actors"
	"troupe/proto"
)

// confirmation tracks the ReadIndex rounds with which this member confirms that it is still the leader. Without them, a
// leader that has been replaced without noticing could promise a TTL that the new leader does not honour.
//
// A round that a quorum has confirmed allows two kinds of response:
//   - A response with a positive TTL, for half an election timeout from the beginning of the round. Any new leader is
//     elected after the round began, and extends every lease by an election timeout. So the TTL also holds on the new
//     leader, however fast the election is. The other half of the timeout is a margin for the response to reach the
//     client.
//   - Any response to a request that arrived before the round began, however long the round takes. Any new leader is
//     elected after the request was sent, and restarts the lease with its full TTL. The response "no such lease" always
//     needs such a round, because a new leader may already have granted the lease.
//
// A round also succeeds on a member that has lost its leadership, because raft forwards the ReadIndex to the new
// leader. That is safe: raft publishes its status before it responds, and the lease actor reads that status before each
// message and drops the rounds of a term that has ended.
type confirmation struct {
	round        uint64  // the number of the newest round
	out          []round // the rounds in flight, oldest first
	trustedUntil moment
	next         []asking // the requests that arrived after the newest round began
}

// round is one ReadIndex request, with the lease requests that wait for its result.
type round struct {
	number uint64
	began  moment
	asked  []asking
}

// asking is a request that waits for a round. It has either the renewals of one lease (replies), or one lookup of the
// lease's remaining time (left).
type asking struct {
	id      proto.LeaseID
	replies []actors.Reply[int64]
	left    actors.Reply[Remaining]
}

// trusted reports whether a confirmed round of this term is so recent that a positive TTL may be returned without a new
// round.
func (c *core) trusted() bool { return c.now < c.trustedUntil }

// ask begins a ReadIndex round, which confirms this member's leadership, if a lease request is waiting for one. The new
// round may start while earlier rounds are in flight, so that on a slow network a request need not wait for two rounds
// in a row. Such overlapping rounds are at least c.trust/roundsPerTrustMax apart.
func (c *core) ask() {
	if len(c.next) > 0 && (len(c.out) == 0 || c.now-c.out[len(c.out)-1].began >= c.trust/roundsPerTrustMax) {
		c.beginRound()
	}
}

// confirmAhead begins a new round once half of the time for which the last round is trusted has passed. Frequent
// renewals then never wait for a round.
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

// confirmed handles the result of a round. If the round has failed, its requests get ErrNotPrimary, after which their
// callers look up the leader and retry.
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
