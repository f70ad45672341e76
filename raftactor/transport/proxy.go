package transport

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"sync/atomic"

	"troupe/raftactor/transport/internal/tunnel"
)

// proxyDialer connects to the https peers for which HTTPS_PROXY and NO_PROXY select a proxy. HTTPS_PROXY is often set
// for the whole machine, to a proxy that cannot reach the peers or whose address the peers reject. proxyDialer
// therefore falls back to a direct connection, and from then on first tries the route that worked last.
type proxyDialer struct {
	proxyFor     func(*url.URL) (*url.URL, error)
	direct       *directDialer
	preferDirect atomic.Bool
}

func (d *proxyDialer) dial(ctx context.Context, address string) (net.Conn, error) {
	via, err := d.proxyFor(&url.URL{Scheme: "https", Host: address})
	if err != nil || via == nil || via.Host == address {
		return d.direct.dialTLS(ctx, address)
	}
	direct := d.preferDirect.Load()
	conn, err := d.dialRoute(ctx, direct, via, address)
	if err != nil {
		direct = !direct
		var otherErr error
		conn, otherErr = d.dialRoute(ctx, direct, via, address)
		if otherErr != nil {
			// Only the first error is wrapped: a firewall that refuses the other route does not mean that the peer is down.
			return nil, fmt.Errorf("%w; %s", err, otherErr.Error())
		}
		d.preferDirect.Store(direct)
	}
	return &trialConn{Conn: conn, onResult: func(accepted bool) {
		switch {
		case !accepted:
			d.preferDirect.Store(!direct)
		case direct:
			d.direct.log.problem("proxy").Str("proxy", via.Host).Str("remote-addr", address).Err(err).
				Msg("a connection through HTTPS_PROXY failed; connecting to peers directly; add them to NO_PROXY")
		}
	}}, nil
}

func (d *proxyDialer) dialRoute(ctx context.Context, direct bool, via *url.URL, address string) (net.Conn, error) {
	if direct {
		return d.direct.dialTLS(ctx, address)
	}
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := tunnel.Open(limited, d.direct.dialer, d.secure, via, address)
	if err != nil {
		return nil, &net.OpError{Op: opProxy, Net: "tcp", Err: err}
	}
	return d.secure(ctx, conn, address)
}

func (d *proxyDialer) secure(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	return connectTLS(ctx, d.direct.tls, conn, address)
}

// trialConn calls onResult once, with whether the peer has sent data or has ended the connection instead. It is
// needed because with TLS 1.3, a client learns only at its first read that the server has rejected it.
type trialConn struct {
	net.Conn
	onResult func(accepted bool)
}

func (c *trialConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.onResult != nil && (n > 0 || isAlert(err) || closedByPeer(err)) {
		c.onResult(n > 0)
		c.onResult = nil
	}
	return n, err
}
