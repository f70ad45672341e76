package admission

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
)

// CountedBytesMin is the size from which a response needs a reservation. A smaller response takes less memory than the
// fixed cost that is already charged for its call.
const CountedBytesMin = 2 << 10

// Reserver reserves memory for the next response of a call. For small responses it takes no lock and allocates nothing.
// Only one goroutine may use a Reserver, and must finish by calling Take or Release. Reserver implements
// watchactor.Credit.
type Reserver struct {
	gateway *Gateway
	call    context.Context
	kind    Kind
	session *Session // looked up for the first large response
	next    *Reservation
	begun   bool // true once next has been granted a large reservation
}

// Reserver returns an empty reserver for a call. The kind is Response or Watch.
func (g *Gateway) Reserver(call context.Context, kind Kind) Reserver {
	return Reserver{gateway: g, call: call, kind: kind}
}

// reservation returns the Reservation for the next response, and creates it on first use.
func (r *Reserver) reservation() *Reservation {
	if r.session == nil {
		r.session = r.gateway.Session(r.call)
	}
	if r.next == nil {
		r.next = &Reservation{session: r.session, kind: r.kind}
	}
	return r.next
}

// Try grows the reservation to at least bytes in total, of which allocated are already allocated. It never waits, and
// reports whether it succeeded.
func (r *Reserver) Try(bytes, allocated int) bool {
	if bytes < CountedBytesMin {
		return true
	}
	if bytes > allowanceBytes && r.gateway.pool.overdrawn() {
		// Fail even if the bytes are already reserved, because the measurement that allowed the reservation was wrong.
		return false
	}
	owed := r.gateway.pool.owed.Load()
	if r.begun {
		owed = 0 // a response that has begun need not yield to a waiting one, and so frees its memory sooner
	}
	fits := r.reservation().grow(int64(bytes), int64(allocated), headroomBehind(owed))
	r.begun = fits && bytes > allowanceBytes
	return fits
}

// Reserve grows the reservation to at least bytes in total, and waits for memory if necessary. A size of 0 releases the
// reservation.
//
// Before it waits, Reserve releases what it has reserved so far. The caller should not hold other memory during the
// wait either.
//
// Reserve fails with the context's cause or with actors.ErrStopped. Except for a watch, it can also fail with
// ErrTooManyAnswers or ErrExceedsMemory.
func (r *Reserver) Reserve(ctx context.Context, bytes int) error {
	if bytes == 0 {
		r.Release()
	}
	if r.Try(bytes, 0) {
		return nil
	}
	r.Release()
	g := r.gateway
	if g.findSpace(func() bool { return r.Try(bytes, 0) }) {
		return nil
	}
	if r.kind != Watch && g.ExceedsMemory(bytes) {
		return g.refuseResponse(bytes, ErrExceedsMemory)
	}
	w := &waiter{reply: make(reply, 1), reservation: r.reservation(), bytes: int64(bytes)}
	err := g.ask(ctx, w, w.reply, cancelled{w})
	if errors.Is(err, ErrTooManyAnswers) || errors.Is(err, ErrExceedsMemory) {
		return g.refuseResponse(bytes, err)
	}
	r.begun = err == nil
	return err
}

// Bytes returns how much is reserved.
func (r *Reserver) Bytes() int {
	if r.next == nil {
		return 0
	}
	r.session.mu.Lock()
	defer r.session.mu.Unlock()
	return int(r.next.bytes)
}

// CouldReserve reports whether bytes would fit if no other client held any memory. It implements
// watchactor.BoundedCredit.
//
// Data that other clients are loading lowers the measured capacity for a while. So CouldReserve blocks, and keeps
// measuring until bytes fit. It returns false after growthWaitMax during which clients have held little memory, after
// waitMax in any case, or when the call ends. It returns false at once if bytes exceeds what the highest capacity so
// far allows.
func (r *Reserver) CouldReserve(bytes int) bool {
	p := &r.gateway.pool
	fits := func() bool { return couldFit(int64(bytes), p.capacity.Load()) }
	for waited, quiet := time.Duration(0), time.Duration(0); !r.gateway.findSpace(fits); waited += checkInterval {
		if !p.quiet() {
			quiet = 0
		}
		if quiet >= growthWaitMax || waited >= waitMax || !couldFit(int64(bytes), p.highest.Load()) {
			return false
		}
		if actors.Pause(r.call, checkInterval) != nil {
			return false
		}
		quiet += checkInterval
	}
	return true
}

// WithGuess returns how much to reserve for a response whose final size is not known. known bytes are certain, and
// guess estimates the rest. The estimate adds at most a quarter of the pool, and never makes the reservation too large
// to fit into the pool.
func (g *Gateway) WithGuess(known int, guess int64) int {
	whole := g.pool.forMessages()
	return known + int(max(min(guess, whole/4, whole/4*3-int64(known)), 0))
}

// FitsPool reports whether a response of that size would fit now, if no other request or response held any memory.
func (g *Gateway) FitsPool(bytes int64) bool { return couldFit(bytes, g.pool.forMessages()) }

// ExceedsMemory reports whether a response of the given size would not fit even at the highest capacity that the pool
// has had under the current memory limit.
func (g *Gateway) ExceedsMemory(bytes int) bool {
	return !couldFit(int64(bytes), g.pool.highest.Load())
}

// RefuseResponse counts and logs a read that gets no memory, and returns ErrTooManyAnswers.
func (g *Gateway) RefuseResponse(bytes int) error { return g.refuseResponse(bytes, ErrTooManyAnswers) }

func (g *Gateway) refuseResponse(bytes int, reason error) error {
	g.refused.Add(1)
	g.warnLimit("response_bytes", g.pool.capacity.Load()).Int("bytes", bytes).
		Msg("a response or a deletion does not fit into memory; use smaller ranges, or raise the memory limit")
	return reason
}

// Take hands over the reservation for a finished response of the given size, and leaves the Reserver empty. It returns
// nil for a response smaller than CountedBytesMin.
//
// Take never waits. If too little was reserved, it exceeds the pool's capacity, because a write that has been applied
// must get its response. From this point on, the client is expected to read the response. If the connection closes
// first, that releases the reservation.
func (r *Reserver) Take(bytes int) *Reservation {
	if bytes < CountedBytesMin {
		r.Release()
		r.next = nil
		return nil
	}
	return r.TakeAwaited(bytes, nil)
}

// TakeAwaited is like Take, but returns a reservation for a response of any size above 0. If written is not nil, it
// receives one value when the reservation is released, and must have buffer space for that value.
func (r *Reserver) TakeAwaited(bytes int, written chan<- struct{}) *Reservation {
	return r.take(bytes, nil, written)
}

func (r *Reserver) take(bytes int, shared []Part, written chan<- struct{}) *Reservation {
	taken, s := r.reservation(), r.session
	r.next = nil
	r.begun = false
	s.mu.Lock()
	defer s.mu.Unlock()
	taken.written = written
	taken.resizeSharing(int64(bytes), int64(bytes), shared)
	if s.unsent == nil {
		taken.resize(0, 0) // the session is closed, so release at once
	} else {
		s.unsent[taken] = struct{}{}
	}
	return taken
}

// Release releases what has been reserved and not taken.
func (r *Reserver) Release() {
	r.next.Release()
	r.begun = false
}
