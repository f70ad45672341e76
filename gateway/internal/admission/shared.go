package admission

import "sync"

// Part identifies bytes that several responses may refer to at once, such as an event that goes to many watchers.
type Part struct {
	First *byte
	Bytes int
}

// sharedParts counts the reservations that hold each part, so that the pool is charged for it once.
type sharedParts struct {
	mu      sync.Mutex
	holders map[Part]int
}

// join adds one holder to each part. It returns the total size of the parts that already had a holder.
func (s *sharedParts) join(parts []Part) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holders == nil {
		s.holders = make(map[Part]int)
	}
	for _, part := range parts {
		if s.holders[part] > 0 {
			bytes += int64(part.Bytes)
		}
		s.holders[part]++
	}
	return bytes
}

// leave undoes join. It returns the bytes of the parts that still have a holder.
func (s *sharedParts) leave(parts []Part) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, part := range parts {
		s.holders[part]--
		if s.holders[part] > 0 {
			bytes += int64(part.Bytes)
		} else {
			delete(s.holders, part)
		}
	}
	return bytes
}

// Share records that the response refers to parts, and has no copy of them, so that the clients' memory pool is charged
// only once for each part, however many responses share it. The sharing lasts until the reservation's size changes. The
// response's connection still counts as holding the full size.
//
// Share does nothing on a nil Reservation. It must be called at most once.
func (r *Reservation) Share(parts []Part) {
	if r == nil || len(parts) == 0 {
		return
	}
	s, p := r.session, &r.session.gateway.pool
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.bytes == 0 {
		return // the connection has closed
	}
	r.shared = parts
	twice := p.shared.join(parts)
	p.count(r.kind, -twice)
	p.charge(-twice)
	p.wakeWaiters()
}

// TakeShared combines Take and Share in one step. With two steps, a thousand responses that contain the same large
// value would each be charged in full between them, and overdraw the pool.
func (r *Reserver) TakeShared(bytes int, parts []Part) *Reservation {
	return r.take(bytes, parts, nil)
}

// Unshare undoes Share, and charges the full size of the response again. Call it before the shared parts are copied. If
// the full size does not fit, Unshare changes nothing and returns false.
func (r *Reservation) Unshare() bool {
	s, p := r.session, &r.session.gateway.pool
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.shared == nil {
		return true
	}
	if _, taken := p.take(r.bytes, r.bytes+headroom(r.bytes, p.forMessages())); !taken {
		return false
	}
	again := r.unshare()
	p.held.Add(again - r.bytes)
	p.count(r.kind, again)
	p.record(again, again)
	return true
}

// unshare undoes Share, and returns the bytes that are to be charged again. The caller holds the session's lock.
func (r *Reservation) unshare() (bytes int64) {
	if r.shared != nil {
		bytes = r.session.gateway.pool.shared.leave(r.shared)
		r.shared = nil
	}
	return bytes
}
