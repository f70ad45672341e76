package fair

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// loneAllowance is the weight that each connection of a lone client may have beyond the capacity for writes. Making
	// many connections with a few calls each wait for one another would cost throughput and help nobody.
	loneAllowance = writesCapacity / 10
	// loneAfter is for how long a client counts as present after its last call.
	loneAfter = 5 * time.Second
)

// company tells whether a full gate has one client only.
type company struct {
	mu     sync.Mutex
	client string
	// seen is the time of that client's last call, and otherSeen that of any other's.
	seen, otherSeen time.Time
}

// alone notes a call, and reports whether no other client is present.
func (c *company) alone(client string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if client != c.client {
		c.client, c.otherSeen = client, c.seen
	}
	c.seen = now
	return now.Sub(c.otherSeen) > loneAfter
}

// allowance is the part of loneAllowance that a connection uses.
type allowance struct{ used atomic.Int64 }

func (a *allowance) take(weight int64) bool {
	if a.used.Add(weight) > loneAllowance {
		a.used.Add(-weight)
		return false
	}
	return true
}
