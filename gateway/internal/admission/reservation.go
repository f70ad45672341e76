package admission

import (
	"math"
	"sync/atomic"
	"time"
)

// Reservation is the memory of one request or response. It must not be copied after its first use.
type Reservation struct {
	session *Session
	kind    Kind

	// The session's lock guards the following fields.
	bytes     int64
	allocated int64 // the part of bytes that is already allocated
	reserved  int64 // the part of bytes that was admitted through the reserve
	shared    []Part
	written   chan<- struct{} // see Reserver.TakeAwaited
	turn      chan<- struct{} // see Reserver.AwaitListTurn

	progress progress
}

// Admit grows the reservation of a request to a total of bytes, of which allocated are already allocated. If that does
// not fit, Admit releases the whole reservation, and returns ErrTooManyCalls or ErrExceedsMemory.
func (r *Reservation) Admit(bytes, allocated int64) error {
	return r.admit(bytes, allocated, headroom)
}

// headroomRule is a function like headroom. It returns how much must stay free if a connection holds held bytes in a
// pool of size whole.
type headroomRule func(held, whole int64) int64

func (r *Reservation) admit(bytes, allocated int64, rule headroomRule) error {
	if r.session.gateway.findSpace(func() bool { return r.grow(bytes, allocated, rule) }) {
		return nil
	}
	return r.refuse(bytes)
}

func (r *Reservation) refuse(bytes int64) error {
	r.Release()
	g := r.session.gateway
	g.pool.noteRefusal()
	g.reject(kindNames[r.kind], g.pool.capacity.Load())
	if !couldFit(bytes, g.pool.highest.Load()) {
		return ErrExceedsMemory
	}
	return ErrTooManyCalls
}

// grow raises the reservation to at least bytes if that fits, and reports whether it did.
func (r *Reservation) grow(bytes, allocated int64, rule headroomRule) bool {
	s, p := r.session, &r.session.gateway.pool
	s.mu.Lock()
	defer s.mu.Unlock()
	more := bytes - r.bytes
	if more <= 0 {
		r.resize(r.bytes, max(allocated, r.allocated))
		return true
	}
	held, whole := r.sessionBytes().Load()+more, p.forMessages()
	needed := more
	if r.kind == Watch {
		// The events of one revision can be larger than the whole pool, and would then never be sent. Most of their bytes are
		// in memory already, so require at most half of the pool to be free.
		needed = min(more, max(whole, 0)/2)
	}
	capacity, taken := p.take(more, needed+rule(held, whole))
	if !taken {
		if !p.takeReserve(more, held, r.rank()) {
			return false
		}
		r.reserved += more
		p.held.Add(more)
	}
	if p.count(r.kind, more) && taken {
		p.highWaterBound.Store(capacity)
	}
	r.record(bytes, max(allocated, r.allocated), more)
	return true
}

func (r *Reservation) rank() rank {
	if r.kind < Response {
		return requestRank
	}
	return responseRank
}

// sessionBytes returns the session's counter that this reservation belongs to: the one for requests, or the one for
// responses.
func (r *Reservation) sessionBytes() *atomic.Int64 {
	if r.kind < Response {
		return &r.session.requestBytes
	}
	return &r.session.responseBytes
}

// resize sets the size of the reservation, whether or not it fits. The caller holds the session's lock.
func (r *Reservation) resize(bytes, allocated int64) { r.resizeSharing(bytes, allocated, nil) }

// resizeSharing is like resize, for a size that includes the shared parts. The pool is charged only once for each
// shared part.
func (r *Reservation) resizeSharing(bytes, allocated int64, shared []Part) {
	if bytes == r.bytes && allocated == r.allocated && shared == nil {
		return
	}
	p := &r.session.gateway.pool
	again := r.unshare()
	if shared != nil {
		r.shared = shared
		again -= p.shared.join(shared)
	}
	r.allocated -= again
	change := bytes - r.bytes + again
	// Update the count before p.held. Otherwise another response could take the released bytes first, and the metrics
	// would briefly count both.
	p.count(r.kind, change)
	p.held.Add(change)
	r.record(bytes, allocated, change)
	p.wakeWaiters()
}

// record updates the reservation and its session to the new size, after the caller has changed the pool's held counter
// by change. The caller holds the session's lock.
func (r *Reservation) record(bytes, allocated, change int64) {
	p := &r.session.gateway.pool
	r.sessionBytes().Add(bytes - r.bytes)
	if r.reserved > bytes {
		p.reserved.Add(bytes - r.reserved)
		r.reserved = bytes
	}
	grown := allocated - r.allocated
	r.bytes, r.allocated = bytes, allocated
	if bytes == 0 && r.written != nil {
		r.written <- struct{}{}
		r.written = nil
	}
	if bytes == 0 && r.turn != nil {
		r.turn <- struct{}{}
		r.turn = nil
	}
	p.record(change, grown)
}

// Keep shrinks the reservation to bytes, and marks all of them as allocated. Call it when the final size is known and
// nothing more will be allocated.
func (r *Reservation) Keep(bytes int64) {
	if r.session == nil {
		return
	}
	r.session.mu.Lock()
	defer r.session.mu.Unlock()
	bytes = min(bytes, r.bytes)
	r.resize(bytes, bytes)
}

// Progress records that the client has read a part of the response. It does nothing on a nil Reservation.
func (r *Reservation) Progress() {
	if r != nil {
		r.progress.moved.Store(true)
	}
}

// Shrink releases up to bytes. It does nothing on a nil or zero Reservation.
func (r *Reservation) Shrink(bytes int64) {
	if r == nil || r.session == nil {
		return
	}
	s := r.session
	s.mu.Lock()
	defer s.mu.Unlock()
	left := max(r.bytes-bytes, 0)
	r.resize(left, min(left, r.allocated))
	if left == 0 {
		delete(s.unsent, r)
	}
}

// Release releases all that is left. It may be called more than once, and on a nil or zero Reservation.
func (r *Reservation) Release() { r.Shrink(math.MaxInt64) }

// progress measures for how long a response has made no progress. Writers only set a flag, so they need not read the
// clock.
type progress struct {
	moved atomic.Bool
	since time.Time // used only by the actor
}

// stalled returns for how long there has been no progress. The time counts from the first call of stalled after the
// last progress.
func (p *progress) stalled(now time.Time) time.Duration {
	if p.moved.Swap(false) || p.since.IsZero() {
		p.since = now
	}
	return now.Sub(p.since)
}
