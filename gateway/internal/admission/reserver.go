package admission

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
)

// CountedBytesMin is the size from which a response needs a reservation. A smaller one costs less than its call.
const CountedBytesMin = 2 << 10

// Reserver reserves memory for the next response of a call. Small responses cost it no lock and no allocation. It is
// for one goroutine, which ends with Take or Release. It implements watchactor.Credit.
type Reserver struct {
	gateway *Gateway
	call    context.Context
	kind    Kind
	session *Session // looked up for the first large response
	next    *Reservation
	begun   bool // next has taken its turn
}

// Reserver returns an empty reserver for a call. The kind is Response or Watch.
func (g *Gateway) Reserver(call context.Context, kind Kind) Reserver {
	return Reserver{gateway: g, call: call, kind: kind}
}

// reservation returns that of the next response.
func (r *Reserver) reservation() *Reservation {
	if r.session == nil {
		r.session = r.gateway.Session(r.call)
	}
	if r.next == nil {
		r.next = &Reservation{session: r.session, kind: r.kind}
	}
	return r.next
}

// Try reserves at least bytes in total, of which allocated exist already, if that is possible without waiting.
func (r *Reserver) Try(bytes, allocated int) bool {
	if bytes < CountedBytesMin {
		return true
	}
	if bytes > allowanceBytes && r.gateway.pool.overdrawn() {
		return false // even if it has been reserved: the measurement on which that rested was wrong
	}
	owed := r.gateway.pool.owed.Load()
	if r.begun {
		owed = 0 // it then ends sooner
	}
	fits := r.reservation().grow(int64(bytes), int64(allocated), headroomBehind(owed))
	r.begun = fits && bytes > allowanceBytes
	return fits
}

// Reserve reserves at least bytes in total; 0 releases. It holds nothing while it waits, and neither should the caller.
// It fails with the context's cause, with actors.ErrStopped or, except for a watch, with ErrTooManyAnswers or
// ErrExceedsMemory.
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

// CouldReserve reports whether so many bytes would fit if no other client held anything. It implements
// watchactor.BoundedCredit. What others are loading lowers the measured capacity for a while. So, as for a read, the
// answer is no only after growthWaitMax in a quiet pool, or after waitMax.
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

// WithGuess returns what to reserve for a response of which known bytes are certain. The guess for the rest adds at
// most a quarter of the pool, and never makes the response too large for it.
func (g *Gateway) WithGuess(known int, guess int64) int {
	whole := g.pool.forMessages()
	return known + int(max(min(guess, whole/4, whole/4*3-int64(known)), 0))
}

// ExceedsMemory reports whether a response of that size would not fit even into the largest pool that the member has
// had under its present limit.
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

// Take returns the reservation of a finished response, or nil for a small one, and leaves the reserver empty. It never
// waits, and exceeds the capacity if too little was reserved: a write that has been applied must be answered. From now
// on the client is expected to read, and the end of its session releases the reservation.
func (r *Reserver) Take(bytes int) *Reservation {
	if bytes < CountedBytesMin {
		r.Release()
		r.next = nil
		return nil
	}
	return r.TakeAwaited(bytes, nil)
}

// TakeAwaited is Take for a response of any size above 0. Unless written is nil, it gets one value when the reservation
// has been released, and must have space for that.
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
		taken.resize(0, 0) // closed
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
