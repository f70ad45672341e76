package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"

	"troupe/proto/rawsocket"
)

// Handshaker runs the server's TLS handshake and certificate checks. It limits the number and the duration of
// handshakes, and closes c on error.
type Handshaker interface {
	Handshake(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error)
}

// Connector runs the client's TLS handshake with the peer at host. It offers no ALPN protocol, and closes c on error.
type Connector interface {
	Connect(ctx context.Context, c net.Conn, host string) (*tls.Conn, error)
}

// ServeTLS is Serve with TLS. Each handshake runs in its connection's goroutine and counts towards the read timeout of
// the first request. No ALPN protocol is agreed, so callers use HTTP/1.1.
func (t *Transport) ServeTLS(l net.Listener, h Handshaker, api http.Handler) error {
	handshake := func(c net.Conn) (*tls.Conn, error) { return h.Handshake(t.ctx, c, nil) }
	return t.Serve(tlsListener{rawsocket.Listener{Listener: l}, handshake}, api)
}

type tlsListener struct {
	net.Listener
	handshake func(net.Conn) (*tls.Conn, error)
}

func (l tlsListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &tlsConn{socket, sync.OnceValues(func() (*tls.Conn, error) { return l.handshake(socket) })}, nil
}

// connectTLS runs the client's TLS handshake on socket. It closes socket on error.
func connectTLS(ctx context.Context, connector Connector, socket net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if connector == nil {
		err = errors.New("TLS is not configured for peers")
	}
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	session, err := connector.Connect(ctx, socket, host)
	if err != nil {
		return nil, handshakeError{err}
	}
	return &tlsConn{socket, func() (*tls.Conn, error) { return session, nil }}, nil
}

// tlsConn reads and writes through TLS, but closes the socket directly: tls.Conn.Close would wait up to 5 s to send an
// alert to a stalled peer. Messages and bodies carry their length, so truncation is detected without the alert.
type tlsConn struct {
	net.Conn
	session func() (*tls.Conn, error)
}

func (c *tlsConn) Read(p []byte) (int, error) {
	session, err := c.session()
	if err != nil {
		return 0, err
	}
	return session.Read(p)
}

// Write returns the number of bytes that were written in complete TLS records. The peer cannot decrypt a partial
// record, and crypto/tls never finishes a record after an error. So, as without TLS, the bytes beyond the count are
// certain not to be delivered.
func (c *tlsConn) Write(p []byte) (int, error) {
	session, err := c.session()
	if err != nil {
		return 0, err
	}
	return session.Write(p)
}
