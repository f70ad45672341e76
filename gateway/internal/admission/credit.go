package admission

import (
	"context"
)

// CountedBytesMin is the size from which a response needs a reservation. A smaller one costs less than its call.
const CountedBytesMin = 2 << 10

type weightKey struct{}

// WithWeight makes each byte of a call's responses count weight times, for an encoding that takes more memory.
func WithWeight(ctx context.Context, weight int64) context.Context {
	return context.WithValue(ctx, weightKey{}, weight)
}

// Credit reserves memory for the next response of a call. Small responses cost it no lock and no allocation. It is for
// one goroutine, which ends with Take or Release.
type Credit struct {
	gateway *Gateway
	call    context.Context
	kind    Kind
	session *Session // looked up with weight, for the first large response
	weight  int64
	next    *Reservation
}

// Credit returns an empty credit for a call. The kind is Response or Watch.
func (g *Gateway) Credit(call context.Context, kind Kind) Credit {
	return Credit{gateway: g, call: call, kind: kind}
}

// weigh prepares c.next and returns what a response counts for.
func (c *Credit) weigh(bytes int) int64 {
	if c.session == nil {
		weight, _ := c.call.Value(weightKey{}).(int64)
		c.session, c.weight = c.gateway.Session(c.call), max(weight, 1)
	}
	if c.next == nil {
		c.next = &Reservation{session: c.session, kind: c.kind}
	}
	return int64(bytes) * c.weight
}

// Try reserves at least bytes in total, if that is possible without waiting.
func (c *Credit) Try(bytes int) bool {
	if bytes < CountedBytesMin {
		return true
	}
	weighed := c.weigh(bytes)
	return c.next.grow(weighed, false)
}

// Reserve reserves at least bytes in total; 0 releases. It holds nothing while it waits, and neither should the caller.
// It fails with the context's cause, with actors.ErrStopped or, except for a watch, with ErrTooManyAnswers.
func (c *Credit) Reserve(ctx context.Context, bytes int) error {
	if bytes == 0 {
		c.Release()
	}
	if c.Try(bytes) {
		return nil
	}
	c.Release()
	w := &waiter{reply: make(reply, 1), reservation: c.next, bytes: c.weigh(bytes)}
	err := c.gateway.ask(ctx, w, w.reply, cancelled{w})
	if err != nil && c.kind == Response {
		c.gateway.refused.Add(1)
	}
	return err
}

// Take returns the reservation of a finished response, or nil for a small one, and leaves the credit empty. It never
// waits, and exceeds the budget if too little was reserved: a write that has been applied must be answered. From now
// on the client is expected to read, and the end of its session releases the reservation.
func (c *Credit) Take(bytes int) *Reservation {
	if bytes < CountedBytesMin {
		c.Release()
		c.next = nil
		return nil
	}
	weighed := c.weigh(bytes)
	r, s := c.next, c.session
	c.next = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsent == nil {
		weighed = 0 // closed
	} else {
		s.unsent[r] = struct{}{}
	}
	b := &c.gateway.budget
	if of := b.shareOf(c.kind, weighed); weighed > r.bytes && b.used[of].Load() >= 2*b.max[of] {
		b.overdrawn[of].Store(true)
		b.wake()
	}
	r.resize(weighed)
	return r
}

// Release releases what has been reserved and not taken.
func (c *Credit) Release() { c.next.Release() }
