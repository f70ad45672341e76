package conn

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// Session is the state that the application keeps for one connection.
type Session interface {
	// Streams returns the number of open long-lived streams.
	Streams() int64
	// EndStreams may end the connection's long-lived streams. When the gRPC server closes the connection, it waits for
	// this method to return.
	EndStreams()
	// Calls returns the number of running calls, including streams.
	Calls() int64
	// Crowded reports whether all clients together hold more than half of the memory that is available to clients.
	Crowded() bool
	// Closed is called once, after the connection has been closed.
	Closed()
}

// Set tracks the open connections of all ports. The gRPC and HTTP servers know only the connections whose protocol has
// been detected, so a shutdown needs the Set to close the others. Assign the exported fields before the first call of
// Add.
type Set struct {
	// NewSession creates the state of a new connection. It is required.
	NewSession func(*Conn) Session
	// Budget limits the number of connections. If it is nil, no connection is evicted.
	Budget Budget

	mu     sync.Mutex
	closed bool
	open   map[*Conn]struct{}
	lastID uint64
	kept   int64
	ports  []*Port
}

// Add wraps and tracks an accepted socket. After Close it returns a closed connection.
func (s *Set) Add(raw net.Conn) *Conn {
	c := &Conn{Conn: raw, set: s, Since: time.Now()}
	c.addr = addr{Addr: raw.RemoteAddr(), conn: c}
	c.Session = s.NewSession(c)
	s.mu.Lock()
	s.lastID++
	c.ID = s.lastID
	if s.open == nil {
		s.open = make(map[*Conn]struct{})
	}
	s.open[c] = struct{}{}
	closed := s.closed
	s.mu.Unlock()
	if closed {
		_ = c.Close()
	}
	return c
}

// remove takes a connection out of the set, and reports whether it was still open.
func (s *Set) remove(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, open := s.open[c]
	delete(s.open, c)
	c.unlist()
	c.kind.Swap(nil).leave()
	return open
}

// Close closes all open connections and those that are added later.
func (s *Set) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, c := range s.List() {
		_ = c.Close()
	}
}

// List returns the open connections in no particular order.
func (s *Set) List() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.open))
}

// Len returns the number of open connections.
func (s *Set) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}
