package fair

import (
	"sync"
	"sync/atomic"

	"troupe/actors"
)

// Caller identifies who is charged for a call: a client, and the connection on which the call arrived. Client is the
// call's user name. Without a user, it is the common name of the certificate, or failing that the IP address.
type Caller struct {
	Client     string
	Connection *Connection
}

// Connection holds the gates' state for one connection. The zero value is ready to use.
type Connection struct {
	ranges [gateCount]estimate

	mu sync.Mutex
	// senders has an entry for each client that has waited in the queue of a gate, or run a long read (Gates.Scan), on
	// this connection. There is usually one such client. There are more if the calls are made as different users, as on a
	// proxy's connection.
	senders map[string]*sender
	closed  bool
}

// sender is one client on one connection, with its queue at each gate.
type sender struct {
	table  *clients
	client *client
	queues [gateCount]*actors.FairQueue[*ticket]
}

// Close releases the connection's references to the accounts of its clients.
func (c *Connection) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, s := range c.senders {
		s.table.release(name)
	}
	c.senders, c.closed = nil, true
}

// queue returns the caller's queue at the gate g, and the accounts of the caller's client. It creates both on first
// use.
func (who Caller) queue(g *gate) (*actors.FairQueue[*ticket], *client) {
	c := who.Connection
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed { // the call is about to be cancelled, so a throwaway queue is enough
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

// clients holds the accounts of each client by name. A client's entry exists for as long as any connection that has
// used it is open.
type clients struct {
	mu     sync.Mutex
	byName map[string]*client
}

type client struct {
	connections int
	accounts    [gateCount]actors.FairClient[*ticket]
	// scans counts the client's scans that are running or waiting.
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

// estimate predicts a duration, such as the cost of a connection's next range.
//
// An estimate that is too low lets many costly calls pass together, while an estimate that is too high only delays a
// few. So the estimate rises to a higher observation at once, but moves only a quarter of the way to a lower one. After
// ranges that cost 1, 9 and 1 ms, it is 1, 9 and 7 ms.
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
	e.cost.Store(cost) // overwriting a concurrent call's update is harmless
}
