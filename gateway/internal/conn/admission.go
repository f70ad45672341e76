package conn

import (
	"container/list"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Limit bounds the connections of one kind. When it is full, the connection that has been idle longest is closed for a
// new one; otherwise a client that keeps connections open could shut out every health probe. A connection is idle
// while no handler runs for it and it has no unread input. Set the exported fields before first use.
type Limit struct {
	// Name identifies the kind in logs and metrics.
	Name string
	// Max is the number of slots.
	Max int64
	// Rejected counts the connections that found no slot.
	Rejected prometheus.Counter
	// Evicting is called before an idle connection is closed for a new one.
	Evicting func(*Limit, *Conn)

	mu   sync.Mutex
	open int64
	idle list.List // of *Conn, idle longest first
}

// Open returns the number of slots in use.
func (l *Limit) Open() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// Idle returns the number of connections for which no handler runs.
func (l *Limit) Idle() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idle.Len()
}

// acquire takes a slot, evicting an idle connection if necessary, and reports whether it got one.
func (l *Limit) acquire() bool {
	for {
		ok, victim := l.tryAcquire()
		if ok {
			return true
		}
		if victim == nil {
			l.Rejected.Inc()
			return false
		}
		l.Evicting(l, victim)
		_ = victim.Close()
	}
}

// tryAcquire takes a free slot, or else returns a connection to evict, if there is one.
func (l *Limit) tryAcquire() (ok bool, victim *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open < l.Max {
		l.open++
		return true, nil
	}
	for e, n := l.idle.Front(), 0; e != nil && n < evictionScanMax; e, n = e.Next(), n+1 {
		if c := e.Value.(*Conn); !unread(c.Conn) {
			l.idle.Remove(e)
			c.idle = nil
			return false, c
		}
	}
	return false, nil
}

func (l *Limit) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
}

// Admit takes a slot of l in exchange for the one that the connection holds, if any, and reports whether there was
// one. Unless idle is set, the connection is safe from eviction until a request has ended on it. A connection that
// carries gRPC keeps its slot.
func (c *Conn) Admit(l *Limit, idle bool) bool {
	if c.Limit() == l || c.grpc.Load() {
		return true
	}
	if !l.acquire() {
		return c.Limit() == l // a concurrent request may have taken the last slot for this connection
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		l.release()
		return true // the next read or write fails
	}
	c.setLimit(l)
	c.setIdle(idle)
	return true
}

// Limit returns the limit of which the connection holds a slot, or nil.
func (c *Conn) Limit() *Limit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limit
}

// BeginRequest protects the connection from eviction until EndRequest. It returns the number of running requests,
// including this one.
func (c *Conn) BeginRequest() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	c.setIdle(false)
	return c.requests
}

// EndRequest undoes one BeginRequest.
func (c *Conn) EndRequest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests--
	c.setIdle(c.requests == 0)
}

// setLimit releases the current slot and records the new one. The caller holds c.mu.
func (c *Conn) setLimit(l *Limit) {
	if c.limit != nil {
		c.setIdle(false)
		c.limit.release()
	}
	c.limit = l
}

// setIdle adds the connection to its limit's idle list or removes it. The caller holds c.mu.
func (c *Conn) setIdle(idle bool) {
	l := c.limit
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case idle && c.idle == nil:
		c.idle = l.idle.PushBack(c)
	case !idle && c.idle != nil:
		l.idle.Remove(c.idle)
		c.idle = nil
	}
}
