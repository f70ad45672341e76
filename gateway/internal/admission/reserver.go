package admission

import (
	"context"
	"errors"
)

// CountedBytesMin is the size from which a response needs a reservation. A smaller one costs less than its call.
const CountedBytesMin = 2 << 10

type weightKey struct{}

// WithWeight makes each byte of a call's responses count weight times, for an encoding that takes more memory.
func WithWeight(ctx context.Context, weight int64) context.Context {
	return context.WithValue(ctx, weightKey{}, weight)
}

// Reserver reserves memory for the next response of a call. Small responses cost it no lock and no allocation. It is
// for one goroutine, which ends with Take or Release. It implements watchactor.Credit.
type Reserver struct {
	gateway *Gateway
	call    context.Context
	kind    Kind
	session *Session // looked up with weight, for the first large response
	weight  int64
	next    *Reservation
}

// Reserver returns an empty reserver for a call. The kind is Response or Watch.
func (g *Gateway) Reserver(call context.Context, kind Kind) Reserver {
	return Reserver{gateway: g, call: call, kind: kind}
}

// weigh prepares r.next and returns what a response counts for.
func (r *Reserver) weigh(bytes int) int64 {
	if r.session == nil {
		weight, _ := r.call.Value(weightKey{}).(int64)
		r.session, r.weight = r.gateway.Session(r.call), max(weight, 1)
	}
	if r.next == nil {
		r.next = &Reservation{session: r.session, kind: r.kind}
	}
	return int64(bytes) * r.weight
}

// Try reserves at least bytes in total, if that is possible without waiting.
func (r *Reserver) Try(bytes int) bool {
	if bytes < CountedBytesMin {
		return true
	}
	weighed := r.weigh(bytes)
	return r.next.grow(weighed, false)
}

// Reserve reserves at least bytes in total; 0 releases. It holds nothing while it waits, and neither should the caller.
// It fails with the context's cause, with actors.ErrStopped or, except for a watch, with ErrTooManyAnswers.
func (r *Reserver) Reserve(ctx context.Context, bytes int) error {
	if bytes == 0 {
		r.Release()
	}
	if r.Try(bytes) {
		return nil
	}
	r.Release()
	w := &waiter{reply: make(reply, 1), reservation: r.next, bytes: r.weigh(bytes)}
	err := r.gateway.ask(ctx, w, w.reply, cancelled{w})
	if errors.Is(err, ErrTooManyAnswers) {
		r.gateway.refused.Add(1)
	}
	return err
}

// Take returns the reservation of a finished response, or nil for a small one, and leaves the reserver empty. It never
// waits, and exceeds the budget if too little was reserved: a write that has been applied must be answered. From now
// on the client is expected to read, and the end of its session releases the reservation.
func (r *Reserver) Take(bytes int) *Reservation {
	if bytes < CountedBytesMin {
		r.Release()
		r.next = nil
		return nil
	}
	weighed := r.weigh(bytes)
	taken, s := r.next, r.session
	r.next = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsent == nil {
		weighed = 0 // closed
	} else {
		s.unsent[taken] = struct{}{}
	}
	b := &r.gateway.budget
	if of := b.shareOf(r.kind, weighed); weighed > taken.bytes && b.used[of].Load() >= 2*b.max[of] {
		b.overdrawn[of].Store(true)
		b.wake()
	}
	taken.resize(weighed)
	return taken
}

// Release releases what has been reserved and not taken.
func (r *Reserver) Release() { r.next.Release() }
