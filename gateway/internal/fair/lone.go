package fair

import (
	"sync"
	"sync/atomic"
	"time"
)

// Waiting costs throughput, so each connection may have some weight beyond the capacity for writes if nobody suffers.
const (
	// loneClientAllowance applies while the full gate has one client. Its heavy connections still wait for its light ones.
	loneClientAllowance = writesCapacity / 10
	// loneConnectionAllowance applies while no other connection calls this member, and no other member writes. It keeps
	// the entries in flight below the number at which raft refuses them.
	loneConnectionAllowance = 20 * writesCapacity
	// loneAfter is for how long another caller counts as present.
	loneAfter = 2 * time.Second
)

// company tells who else uses the member.
type company struct {
	// othersEntries is Config.OthersEntries.
	othersEntries func() uint64
	// last made the last call.
	last atomic.Pointer[Connection]

	mu sync.Mutex
	// switched are the last two times at which a call came from another connection than the one before, oldest first.
	switched [2]time.Time
	// client made the last call that found the gate full, at seen. Another one did at otherSeen.
	client          string
	seen, otherSeen time.Time
	// entries is what othersEntries was at seen, and othersWrote when it was last found to have grown.
	entries     uint64
	othersWrote time.Time
}

// Called notes any call of a connection.
func (g *Gates) Called(from *Connection) {
	if c := &g.company; c.last.Load() != from {
		c.switchTo(from, time.Now())
	}
}

// OneConnection reports whether all recent calls came from one connection, or from one and then another.
func (g *Gates) OneConnection() bool {
	g.company.mu.Lock()
	defer g.company.mu.Unlock()
	return time.Since(g.company.switched[0]) > loneAfter
}

func (c *company) switchTo(from *Connection, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last.Store(from)
	c.switched = [2]time.Time{c.switched[1], now}
}

// allowance notes a call that finds the gate full, and returns the weight that its connection may have beyond that.
func (c *company) allowance(client string, now time.Time) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if client != c.client {
		c.client, c.otherSeen = client, c.seen
	}
	if entries := c.othersEntries(); entries != c.entries {
		c.entries, c.othersWrote = entries, c.seen
	}
	switch c.seen = now; {
	case now.Sub(c.otherSeen) <= loneAfter:
		return 0
	case now.Sub(c.switched[0]) <= loneAfter || now.Sub(c.othersWrote) <= loneAfter:
		return loneClientAllowance
	}
	return loneConnectionAllowance
}

// extra is the weight that a connection has beyond the capacity.
type extra struct{ used atomic.Int64 }

func (e *extra) take(weight, allowance int64) bool {
	if e.used.Add(weight) > allowance {
		e.used.Add(-weight)
		return false
	}
	return true
}
