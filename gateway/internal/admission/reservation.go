package admission

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"
)

// Reservation is the memory of one request or response. It must not be copied after its first use.
type Reservation struct {
	session *Session
	kind    Kind
	// The session's lock guards these.
	share  share
	bytes  int64
	queued int64 // what it counts for in budget.queuedBytes; then bytes is 0

	progress progress
}

// Admit grows the reservation of a request to bytes, if that is possible without waiting.
func (r *Reservation) Admit(bytes int64) bool { return r.grow(bytes, false) }

// Buffer accounts for the bytes of a request that have arrived, without waiting. If its share is full, the request
// counts as queued instead, and the caller must not decode it before Await. It fails with ErrTooManyCalls if the queue
// is full too.
func (r *Reservation) Buffer(bytes int64) error {
	if r.Admit(bytes) {
		return nil
	}
	return r.Expect(bytes)
}

// Expect counts a request that must wait against Limits.Bytes instead of its share. It fails with ErrTooManyCalls,
// though never for the request's size alone.
func (r *Reservation) Expect(bytes int64) error {
	g := r.session.gateway
	held, grown := r.queue(bytes)
	if !grown || g.findRoom(func(free int64) bool { return g.affords(held, free+bytes) }) {
		return nil
	}
	return r.refuse()
}

// queue makes the request count for bytes against Limits.Bytes. It returns what its session's requests count for.
func (r *Reservation) queue(bytes int64) (held int64, grown bool) {
	s := r.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.bytes > 0 {
		r.resize(0) // or requests that grow could deadlock
	}
	change := bytes - r.queued
	r.queued = bytes
	s.gateway.budget.queuedBytes.Add(change)
	return s.queuedBytes.Add(change), change > 0
}

func (r *Reservation) refuse() error {
	r.Release()
	g := r.session.gateway
	g.reject(kindNames[r.kind], g.Limits.Bytes)
	return ErrTooManyCalls
}

// Await grows the reservation of a request to bytes, and waits if its share is full. It fails with the context's
// cause, with actors.ErrStopped, or with ErrTooManyCalls if the queue is full or does not move.
func (r *Reservation) Await(ctx context.Context, bytes int64) error {
	if r.Admit(bytes) {
		return nil
	}
	if err := r.Expect(bytes); err != nil {
		return err
	}
	if r.kind == JSONBody { // only these take their share while they arrive
		r.session.gateway.endStalledUploads()
	}
	g, w := r.session.gateway, &waiter{reply: make(reply, 1), reservation: r, bytes: bytes}
	err := g.ask(ctx, w, w.reply, cancelled{w})
	if err != nil {
		r.Release()
	}
	if errors.Is(err, ErrTooManyCalls) {
		g.reject(kindNames[r.kind], g.Bound(r.kind))
	}
	return err
}

// grow makes the reservation at least bytes, if that fits. Only the head of a queue may pass those that are queued.
func (r *Reservation) grow(bytes int64, head bool) bool {
	s, b := r.session, &r.session.gateway.budget
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes <= r.bytes {
		return true
	}
	from := b.shareOf(r.kind, bytes)
	// A response that has begun may go on, because it then ends sooner.
	if (head || r.in(from) > 0 || b.queued[from].Load() == 0) && b.take(from, r.in(from), bytes) {
		r.record(from, bytes)
		return true
	}
	if (head || s.queued[from].Load() == 0) && s.mayUseReserve(from, r.in(reserve), bytes) &&
		b.take(reserve, r.in(reserve), bytes) {
		r.record(reserve, bytes)
		return true
	}
	return false
}

// in returns how much of a share the reservation holds.
func (r *Reservation) in(of share) int64 {
	if r.share != of {
		return 0
	}
	return r.bytes
}

// resize sets the size whether or not it fits. The caller holds the session's lock.
func (r *Reservation) resize(bytes int64) {
	b, to := &r.session.gateway.budget, r.share
	if proper := b.shareOf(r.kind, bytes); r.bytes == 0 || proper == bulk && bytes > r.bytes {
		to = proper
	}
	b.used[to].Add(max(bytes-r.in(to), 0))
	r.record(to, bytes)
}

// record completes a change whose growth has been taken from the share. It frees memory last, so that the metrics never
// show the next holder beside this one. The caller holds the session's lock.
func (r *Reservation) record(to share, bytes int64) {
	s, b := r.session, &r.session.gateway.budget
	from, kept := r.share, min(r.in(to), bytes)
	freed := r.bytes - kept
	s.held[to].Add(bytes - kept)
	b.count(r.kind, bytes-r.bytes)
	r.share, r.bytes = to, bytes
	if r.queued > 0 {
		b.queuedBytes.Add(-r.queued)
		s.queuedBytes.Add(-r.queued)
		r.queued = 0
	}
	if freed > 0 {
		s.held[from].Add(-freed)
		b.used[from].Add(-freed)
		if b.awaited() || b.draining.Load() {
			b.wake()
		}
	}
}

// Progress records that the client has read a part of the response. It does nothing on nil.
func (r *Reservation) Progress() {
	if r != nil {
		r.progress.moved.Store(true)
		r.session.progress.moved.Store(true)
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
	r.resize(max(r.bytes-bytes, 0))
	if _, sending := s.unsent[r]; sending && r.bytes == 0 {
		delete(s.unsent, r)
		r.Progress()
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
