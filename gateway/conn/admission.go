package conn

import (
	"net"
	"sync/atomic"
	"time"
)

// Budget decides how many connections a Set may have. Its methods must not block.
//
// Before its first request, a health probe or an operator cannot be told from a flood of clients. So the budget rejects
// no new connection. Instead, each connection is either "kept" or "evictable":
//   - A connection is kept while an HTTP request runs on it, and permanently from its first gRPC call on. In both
//     cases, the budget must allow it.
//   - Every other connection is evictable: it has sent nothing, is in a handshake, is idle, or exceeds the budget.
//
// If there are too many evictable connections when a new one arrives, the port with the most closes its oldest, sparing
// connections that are very new or active (see oldestUnprotected). Each port may always have a few evictable
// connections, which are its "reserve".
//
// For example, 874 connections with watches fill a limit of 1,024 file descriptors. The next client is accepted into
// its port's reserve, but is not kept, so the application rejects its watch with an error. A probe that connects after
// that client still gets a response.
type Budget interface {
	// MayKeep reports whether one more connection may be kept, in addition to kept others. again is true if the connection
	// has already been kept for an earlier request.
	MayKeep(kept int64, again bool) bool
	// EvictableMax returns the limits on evictable connections, those that may be closed to make space for new ones. kept
	// is the number of other connections. all is the limit for all ports together. reserve is the number that each port
	// may have even if that limit is reached.
	EvictableMax(kept int64) (all, reserve int64)
	// Evicting is called before a connection is closed to make space for a new one.
	Evicting(*Conn)
}

// makeRoom evicts connections until the port may accept a new one. A connection is protected from eviction for a short
// time during its setup and first request. If all candidates are still protected, makeRoom waits, because in a burst
// even the oldest connections have already sent their requests, and are only waiting for CPU time.
func (p *Port) makeRoom() {
	for p.set.Budget != nil && p.detecting.Err() == nil {
		victim, fits := p.nextVictim()
		switch {
		case victim != nil:
			p.set.Budget.Evicting(victim)
			victim.endDetection()
			_ = victim.Close()
		case fits:
			return
		default:
			time.Sleep(acceptPause)
		}
	}
}

// nextVictim returns the connection to evict next. If victim is nil, fits reports whether the port may accept a new
// connection anyway.
func (p *Port) nextVictim() (victim *Conn, fits bool) {
	s := p.set
	s.mu.Lock()
	defer s.mu.Unlock()
	all, reserve := s.Budget.EvictableMax(s.kept)
	if int64(len(s.open))-s.kept < all {
		return nil, true
	}
	fullest := p
	for _, other := range s.ports {
		if other.evictable.Len() > fullest.evictable.Len() {
			fullest = other
		}
	}
	if int64(fullest.evictable.Len()) >= reserve {
		victim = fullest.oldestUnprotected(reserve / 2)
	}
	if victim != nil {
		victim.unlist() // so that a request can no longer turn the victim into a kept connection
	}
	return victim, int64(p.evictable.Len()) < reserve
}

// oldestUnprotected returns the connection that the port should close to make space for a new one, or nil. That is the
// oldest evictable connection (see Budget) whose short protection from eviction has ended. It skips up to activeMax
// connections that have a running call or unread input. Without that limit, lease keepalive streams could occupy all
// slots that the port has for new connections. The caller holds the set's lock.
func (p *Port) oldestUnprotected(activeMax int64) *Conn {
	var active []*Conn
	for e, now := p.evictable.Front(), time.Now(); e != nil; e = e.Next() {
		c := e.Value.(*Conn)
		if now.Before(c.protected) {
			continue
		}
		if c.requests == 0 && c.Session.Calls() == 0 && !unread(c.Conn) {
			return c
		}
		active = append(active, c)
		if int64(len(active)) > activeMax {
			return active[0]
		}
	}
	return nil
}

// protect prevents the connection from being evicted during the grace period that starts now.
func (c *Conn) protect(grace time.Duration) {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.protected = time.Now().Add(grace)
}

// EndGrace shortens the time for which a new connection is protected from eviction, so that it can soon be closed to
// make space for the next one. It does nothing if the connection is within the Budget (see Kept). Call it after
// rejecting the connection's call.
//
// With the full protection of requestGrace, a port with 16 spare slots would admit only 64 clients a second, and a
// health probe would wait 10 s behind a burst of 640 clients.
func (c *Conn) EndGrace() {
	if c.Kept() {
		return
	}
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	end := time.Now().Add(refusalGrace)
	if end.Before(c.protected) {
		c.protected = end
	}
}

// Kept reports whether the connection is within the budget and safe from eviction.
func (c *Conn) Kept() bool { return c.kept.Load() }

// Keep turns the connection into a kept connection if the budget allows that now; Kept reports the outcome. Keep
// returns net.ErrClosed if the connection is closed.
func (c *Conn) Keep() error {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	_, open := c.set.open[c]
	if !open {
		return net.ErrClosed
	}
	c.keep()
	return nil
}

// BeginRequest marks the start of an HTTP request. If the budget allows, the connection is kept, and so is safe from
// eviction, until EndRequest. BeginRequest returns the number of running HTTP requests, including this one.
func (c *Conn) BeginRequest() int {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.keep()
	c.requests++
	return c.requests
}

// EndRequest undoes one BeginRequest.
func (c *Conn) EndRequest() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.requests--
	if c.requests == 0 && c.Kept() && !c.grpc.Load() {
		c.unlist()
		c.element, c.protected = c.port.evictable.PushBack(c), time.Now().Add(requestGrace)
	}
}

// keep makes an evictable connection a kept one, if the budget allows. The caller holds the set's lock.
func (c *Conn) keep() {
	s := c.set
	if c.element != nil && (s.Budget == nil || s.Budget.MayKeep(s.kept, c.everKept)) {
		c.unlist()
		c.kept.Store(true)
		c.everKept = true
		s.kept++
	}
}

// unlist makes the connection neither kept nor evictable. The caller holds the set's lock.
func (c *Conn) unlist() {
	if c.kept.Swap(false) {
		c.set.kept--
	} else if c.element != nil {
		c.port.evictable.Remove(c.element)
		c.element = nil
	}
}

// Kind counts the connections of one protocol or port, for logs and metrics.
type Kind struct {
	Name string
	open atomic.Int64
}

// Open returns the number of open connections of this kind.
func (k *Kind) Open() int64 { return k.open.Load() }

// Kind returns the Kind under which the connection is counted, or nil.
func (c *Conn) Kind() *Kind { return c.kind.Load() }

// CountAs sets the connection's kind to k. It does nothing if k is nil, or if the connection already carries gRPC.
func (c *Conn) CountAs(k *Kind) {
	if k == nil || c.Kind() == k || c.grpc.Load() {
		return
	}
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	_, open := c.set.open[c]
	if open {
		k.open.Add(1)
		c.kind.Swap(k).leave()
	}
}

func (k *Kind) leave() {
	if k != nil {
		k.open.Add(-1)
	}
}
