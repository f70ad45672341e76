package transport

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"sync/atomic"

	"troupe/raftactor/transport/internal/tunnel"
)

// proxyDialer connects to the https peers for which HTTPS_PROXY and NO_PROXY select a proxy. The variable is often set
// for the whole machine, with a proxy that cannot reach the peers or whose address they reject. It therefore falls back
// to a direct connection, and keeps to the route that worked last.
type proxyDialer struct {
	dialer       *net.Dialer
	secure       tunnel.Secure
	log          *limitedLog
	preferDirect atomic.Bool
}

func (d *proxyDialer) dial(ctx context.Context, via *url.URL, address string) (net.Conn, error) {
	direct := d.preferDirect.Load()
	conn, err := d.dialRoute(ctx, direct, via, address)
	if err != nil {
		direct = !direct
		var otherErr error
		if conn, otherErr = d.dialRoute(ctx, direct, via, address); otherErr != nil {
			// Only the first error is wrapped: a firewall that refuses the other route does not mean that the peer is down.
			return nil, fmt.Errorf("%w; %s", err, otherErr.Error())
		}
		d.preferDirect.Store(direct)
	}
	if direct {
		d.log.problem("proxy").Str("proxy", via.Host).Str("remote-addr", address).Err(err).
			Msg("peers cannot be reached through HTTPS_PROXY; connecting directly; add them to NO_PROXY")
	}
	return &trialConn{Conn: conn, refused: func() { d.preferDirect.Store(!direct) }}, nil
}

func (d *proxyDialer) dialRoute(ctx context.Context, direct bool, via *url.URL, address string) (net.Conn, error) {
	if direct {
		conn, err := d.dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return d.secure(ctx, conn, address)
	}
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := tunnel.Open(limited, d.dialer, d.secure, via, address)
	if err != nil {
		return nil, &net.OpError{Op: opProxy, Net: "tcp", Err: err}
	}
	return d.secure(ctx, conn, address)
}

// trialConn calls refused if the peer ends the connection before its first byte. With TLS 1.3 that is the first sign
// that it has rejected the caller.
type trialConn struct {
	net.Conn
	refused func()
}

func (c *trialConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.refused != nil && n == 0 && (isAlert(err) || closedByPeer(err)) {
		c.refused()
	}
	c.refused = nil
	return n, err
}
