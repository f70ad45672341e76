package conn

import (
	"context"
	"net"
	"os"
	"time"
)

// Drain closes the listener, and waits until each connection whose protocol is not known yet has reached its server or
// has been closed, or until ctx ends. Detection may continue for drainGrace. Calling Close instead would lose requests:
// with TLS, a client sends its first request while its protocol is still being detected.
func (p *Port) Drain(ctx context.Context) {
	p.draining.Store(true)
	_ = p.listener.Close()
	time.AfterFunc(drainGrace, p.endDetection)
	select {
	case <-p.ctx.Done():
	case <-ctx.Done():
	}
}

// hold delays the server's SETTINGS frame until PortConfig.Hold is closed. Until then, a gRPC client regards the
// connection as still connecting, and uses its other endpoints. After holdMax, the connection fails.
//
// A client that offers http/1.1 in its TLS handshake is not held. No further client is held either once the waiting
// connections fill half of the Budget's space for new connections, so that HTTP health probes can still connect.
// PortConfig.TurnAway decides whether such a further client is served or disconnected.
func (p *Port) hold(c *pending) error {
	select {
	case <-p.cfg.Hold:
		return nil
	default:
	}
	if p.cfg.Hold == nil || c.offersHTTP1 {
		return nil
	}
	if p.halfFull() {
		if p.cfg.TurnAway != nil && p.cfg.TurnAway() {
			return net.ErrClosed
		}
		return nil
	}
	c.step(holdMax, holdMax)
	select {
	case <-p.cfg.Hold:
		c.step(SetupTimeout, tlsGrace)
		return nil
	case <-time.After(holdMax):
		return os.ErrDeadlineExceeded
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// halfFull reports whether the port's pending connections exceed half of the budget's limit on evictable connections.
func (p *Port) halfFull() bool {
	if p.set.Budget == nil {
		return false
	}
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	all, _ := p.set.Budget.EvictableMax(p.set.kept)
	return p.pending.Load() > all/2
}
