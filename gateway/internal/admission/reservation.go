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

	// The session's lock guards these.
	bytes     int64
	allocated int64 // the part of bytes that exists already
	reserved  int64 // the part that the reserve has admitted
	shared    []Part
	written   chan<- struct{} // see Reserver.TakeAwaited
	turn      chan<- struct{} // see Reserver.AwaitListTurn

	progress progress
}

// Admit grows the reservation of a request to bytes, of which allocated exist already. It fails with ErrTooManyCalls
// or ErrExceedsMemory, and has then released the reservation.
func (r *Reservation) Admit(bytes, allocated int64) error {
	return r.admit(bytes, allocated, headroom)
}

// headroomRule is the type of headroom.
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

// grow makes the reservation at least bytes, if that fits.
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
		// One revision can be larger than the pool. It is mostly in memory already, and could not be sent any later.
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

// sessionBytes returns the counter of what its connection holds, of requests or of responses.
func (r *Reservation) sessionBytes() *atomic.Int64 {
	if r.kind < Response {
		return &r.session.requestBytes
	}
	return &r.session.responseBytes
}

// resize sets the size whether or not it fits. The caller holds the session's lock.
func (r *Reservation) resize(bytes, allocated int64) { r.resizeSharing(bytes, allocated, nil) }

// resizeSharing is resize for bytes that include shared parts.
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
	p.count(r.kind, change) // first, so that the metrics never show the next holder beside this one
	p.held.Add(change)
	r.record(bytes, allocated, change)
	p.wakeWaiters()
}

// record completes a change by which the pool has been charged. The caller holds the session's lock.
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

// Keep says that bytes exist now, and that no more will. It releases the rest of the reservation.
func (r *Reservation) Keep(bytes int64) {
	if r.session == nil {
		return
	}
	r.session.mu.Lock()
	defer r.session.mu.Unlock()
	bytes = min(bytes, r.bytes)
	r.resize(bytes, bytes)
}

// Progress records that the client has read a part of the response. It does nothing on nil.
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

// progress tells for how long something has not moved, without making its writers read the clock.
type progress struct {
	moved atomic.Bool
	since time.Time // only the actor uses it
}

// stalled returns the time since the first call after the last movement.
func (p *progress) stalled(now time.Time) time.Duration {
	if p.moved.Swap(false) || p.since.IsZero() {
		p.since = now
	}
	return now.Sub(p.since)
}
