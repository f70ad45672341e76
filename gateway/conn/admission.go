package conn

import (
	"net"
	"sync/atomic"
	"time"
)

// Budget says how many connections a Set can afford. Its methods must not wait.
//
// A probe or an operator cannot be told from a flood before its first request, so no connection is refused. Each is
// either kept or evictable. It is kept while an HTTP request runs on it, and for good from its first gRPC call, if the
// budget allows. All others are evictable: silent, in a handshake, idle, or beyond the budget. When there are too many
// of those, the oldest of the port that has most is closed for a new one.
//
// For example, 874 watches fill a limit of 1,024 descriptors. The next client is accepted into its port's reserve but
// not kept, so the application refuses its watch with an error. The probe that comes after it is answered.
type Budget interface {
	// MayKeep reports whether one more connection may be kept. again says that it has been kept for an earlier request.
	MayKeep(kept int64, again bool) bool
	// EvictableMax returns how many evictable connections all ports may have, and how many each may have in any case.
	EvictableMax(kept int64) (all, reserve int64)
	// Evicting is called before a connection is closed for a new one.
	Evicting(*Conn)
}

// makeRoom evicts connections until the port may take a new one. It waits while all are protected: in a burst, the
// oldest ones have sent their requests and only wait for a processor.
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

// nextVictim returns a connection to close, or else reports whether a new one fits.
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
		victim.unlist() // so that no request can have it kept any more
	}
	return victim, int64(p.evictable.Len()) < reserve
}

// oldestUnprotected returns a connection whose grace is over, or nil. It spares up to activeMax that have a running
// call or unread input; without that bound, keepalive streams could fill the reserve. The caller holds the set's lock.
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

// protect keeps the connection from being evicted for a time.
func (c *Conn) protect(grace time.Duration) {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.protected = time.Now().Add(grace)
}

// EndGrace offers the place of a connection that is not kept to the next one, because its call was refused. Otherwise
// a reserve of 16 would pass 64 clients a second, and a probe would wait 10 s behind a burst of 640.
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

// Keep keeps the connection if the budget allows that now. It fails with net.ErrClosed.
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

// BeginRequest keeps the connection until EndRequest, if the budget allows. It returns the number of running HTTP
// requests, including this one.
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

// Open returns the number of connections.
func (k *Kind) Open() int64 { return k.open.Load() }

// Kind returns what the connection counts as, or nil.
func (c *Conn) Kind() *Kind { return c.kind.Load() }

// CountAs sets the connection's kind, unless k is nil or it carries gRPC already.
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
