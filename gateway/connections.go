package gateway

import (
	"sync"
	"sync/atomic"

	"troupe/gateway/internal/conn"
	"troupe/proto"
)

// connections are the open connections of all ports.
type connections struct{ conn.Set }

func (c *connections) list() []*connection {
	open := c.List()
	list := make([]*connection, len(open))
	for i, one := range open {
		list[i] = one.Session.(*connection)
	}
	return list
}

func (c *connections) size() int { return c.Len() }

// connection is the gateway's state for one connection: its calls and the memory that its responses hold.
type connection struct {
	*conn.Conn

	// calls are the calls open on it, streams those of them that last.
	calls, streams atomic.Int64
	// spent says that the connection cannot be used for another request, because of this one not all was read.
	spent atomic.Bool
	// watches is what its watch streams hold.
	watches WatchOwner
	// taken is how many bytes of large answers were given back to the ledger on it, ever.
	taken atomic.Int64

	mu     sync.Mutex
	closed bool
	claims map[*claim]struct{}
	leases map[proto.LeaseID]struct{} // renewed on it, for the debug page

	// Of the check for clients that take nothing; only its goroutine uses them.
	takenSeen, unsentSeen, goneSeen int64
	answersStalled, watchesStalled  stall
}

func newConnection(c *conn.Conn) conn.Session { return &connection{Conn: c} }

// Streams implements conn.Session.
func (c *connection) Streams() int64 { return c.streams.Load() }

// Closed implements conn.Session. It releases the memory that unsent responses have claimed.
func (c *connection) Closed() {
	c.mu.Lock()
	claims := c.claims
	c.closed, c.claims = true, nil
	c.mu.Unlock()
	for held := range claims {
		held.settle()
	}
}

// watchOwner is the owner of the watch streams of a connection, nil where it is not known.
func (c *connection) watchOwner() *WatchOwner {
	if c == nil {
		return nil
	}
	return &c.watches
}

// hold remembers an answer's claim, or settles it when the connection is closed.
func (c *connection) hold(held *claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		held.settle()
		return
	}
	if c.claims == nil {
		c.claims = make(map[*claim]struct{})
	}
	c.claims[held] = struct{}{}
}

// release forgets a claim of which nothing is left.
func (c *connection) release(done *claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.claims, done)
}
