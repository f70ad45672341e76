package conn

import (
	"context"
	"net"
	"os"
	"time"
)

// Drain closes the listener and waits until each pending connection has reached its server or has been closed, or ctx
// ends. Close would lose requests: under TLS a client sends its first one while its connection is still pending.
func (p *Port) Drain(ctx context.Context) {
	p.draining.Store(true)
	_ = p.listener.Close()
	p.pending.expire(time.Now().Add(drainGrace))
	select {
	case <-p.ctx.Done():
	case <-ctx.Done():
	}
}

// expire aborts the TLS handshakes and makes all reads, present and future, time out at the deadline.
func (l *pendingList) expire(deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expiry = deadline
	for e := l.conns.Front(); e != nil; e = e.Next() {
		l.applyExpiry(e.Value.(*pending))
	}
}

// applyExpiry applies an earlier expire to a connection. The caller holds the lock.
func (l *pendingList) applyExpiry(p *pending) {
	if l.expiry.IsZero() {
		return
	}
	_ = p.SetReadDeadline(l.expiry)
	if p.abort != nil {
		p.abort()
	}
}

// hold delays the server's SETTINGS until PortConfig.Hold is closed. A gRPC client regards the connection as still
// connecting and uses its other endpoints. Half of the pending slots stay free for HTTP probes.
func (p *Port) hold(c *pending) error {
	select {
	case <-p.cfg.Hold:
		return nil
	default:
	}
	if p.cfg.Hold == nil || c.offersHTTP1 {
		return nil
	}
	if p.pending.len() > p.pending.max/2 {
		if p.cfg.TurnAway != nil && p.cfg.TurnAway() {
			return net.ErrClosed
		}
		return nil
	}
	p.pending.step(c, holdMax, holdMax, nil)
	select {
	case <-p.cfg.Hold:
		p.pending.step(c, SetupTimeout, tlsGrace, nil)
		return nil
	case <-time.After(holdMax):
		return os.ErrDeadlineExceeded
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}
