package fair

import (
	"sync"
	"sync/atomic"

	"troupe/actors"
)

// Caller is whom a call counts for: a client by its name, and the connection that brought it. The name is the
// call's user, else the common name of its certificate, else its IP address.
type Caller struct {
	Client     string
	Connection *Connection
}

// Connection is what the gates know of one connection. The zero value is ready.
type Connection struct {
	ranges [gateCount]estimate

	mu sync.Mutex
	// senders has an element for each client that has waited or scanned on this connection: one, unless it is a proxy's.
	senders map[string]*sender
	closed  bool
}

// sender is one client on one connection, with its queue at each gate.
type sender struct {
	table  *clients
	client *client
	queues [gateCount]*actors.FairQueue[*ticket]
}

// Close gives up the connection's accounts.
func (c *Connection) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, s := range c.senders {
		s.table.release(name)
	}
	c.senders, c.closed = nil, true
}

// queue returns the caller's queue at a gate, and its client.
func (who Caller) queue(g *gate) (*actors.FairQueue[*ticket], *client) {
	c := who.Connection
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed { // the call is about to be cancelled
		return new(actors.FairClient[*ticket]).NewQueue(), new(client)
	}
	s := c.senders[who.Client]
	if s == nil {
		if c.senders == nil {
			c.senders = make(map[string]*sender, 1)
		}
		s = &sender{table: g.clients, client: g.clients.acquire(who.Client)}
		c.senders[who.Client] = s
	}
	if s.queues[g.index] == nil {
		s.queues[g.index] = s.client.accounts[g.index].NewQueue()
	}
	return s.queues[g.index], s.client
}

// clients has the accounts of each client for as long as one of its connections that has used them is open.
type clients struct {
	mu     sync.Mutex
	byName map[string]*client
}

type client struct {
	connections int
	accounts    [gateCount]actors.FairClient[*ticket]
	// scans counts those that run or wait.
	scans atomic.Int64
}

func (t *clients) acquire(name string) *client {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = map[string]*client{}
	}
	if t.byName[name] == nil {
		t.byName[name] = new(client)
	}
	t.byName[name].connections++
	return t.byName[name]
}

func (t *clients) release(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byName[name].connections--
	if t.byName[name].connections == 0 {
		delete(t.byName, name)
	}
}

// estimate predicts a time, such as the cost of a connection's next range.
//
// An estimate that is too low lets many costly calls pass together, while one that is too high only delays a few. So
// it rises at once, and falls by a quarter of the difference. After ranges of 1, 9 and 1 ms it is 1, 9 and 7 ms.
type estimate struct{ cost atomic.Int64 }

func (e *estimate) get() int64 {
	if cost := e.cost.Load(); cost > 0 {
		return cost
	}
	return unknownRangeCost
}

func (e *estimate) note(cost int64) {
	if old := e.cost.Load(); old > cost {
		cost = old - (old-cost+3)/4
	}
	e.cost.Store(cost) // losing an update to another call does no harm
}
