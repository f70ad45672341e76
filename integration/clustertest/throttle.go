package clustertest

import (
	"context"
	"io"
	"time"
)

// Throttle limits each connection that carries data from its peers to a member, until Heal. The member does not count
// as live meanwhile.
func (c *Cluster) Throttle(m *Member, bytesPerSecond int) {
	c.requireProxies()
	c.ExemptFromLiveness(m)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.network.rates[m] = bytesPerSecond
}

// throttledBody delays what it reads by the rate of its receiver.
type throttledBody struct {
	io.ReadCloser
	ctx      context.Context
	network  *network
	receiver func(*Member, identity) bool
}

func (b throttledBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if rate := b.rate(); rate > 0 {
		select {
		case <-time.After(time.Duration(n) * time.Second / time.Duration(rate)):
		case <-b.ctx.Done():
		}
	}
	return n, err
}

// rate is 0 if there is no limit.
func (b throttledBody) rate() int {
	b.network.mu.Lock()
	defer b.network.mu.Unlock()
	for m, rate := range b.network.rates {
		if b.receiver(m, b.network.members[m]) {
			return rate
		}
	}
	return 0
}
