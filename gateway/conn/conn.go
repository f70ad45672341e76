package conn

import (
	"container/list"
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/peer"
)

// Conn is an accepted connection. Read and Write carry plaintext; only one goroutine may read at a time.
type Conn struct {
	net.Conn // the socket
	// ID numbers the connections of a Set from 1.
	ID uint64
	// Since is when the connection was accepted.
	Since time.Time
	// Session is the application's state.
	Session Session
	// Spent says that an HTTP/1.1 request was not read to its end, so the connection cannot carry another.
	Spent atomic.Bool
	// Uploading says that the current HTTP/1.1 request has a body, of which a part may be still to come.
	Uploading atomic.Bool

	set     *Set
	addr    addr
	secure  atomic.Pointer[tlsStream] // nil without TLS, and during the handshake
	replay  replay
	ready   readiness
	grpc    atomic.Bool // it carries gRPC calls, whatever else it carries
	written atomic.Int64
	// arrivals counts its gRPC calls.
	arrivals atomic.Uint64
	release  release

	port *Port // nil unless a port has accepted it
	// endDetection ends a wait of protocol detection that closing the socket does not end.
	endDetection context.CancelFunc

	// These are written under the set's lock.
	kept      atomic.Bool
	everKept  bool
	kind      atomic.Pointer[Kind]
	requests  int
	element   *list.Element // in port.evictable
	protected time.Time     // from eviction, until then
}

// addr is a remote address that leads back to its connection, because gRPC tells a handler only the address.
type addr struct {
	net.Addr
	conn *Conn
}

// At returns the connection whose RemoteAddr returned remote, or nil.
func At(remote net.Addr) *Conn {
	if a, ok := remote.(*addr); ok {
		return a.conn
	}
	return nil
}

// Of returns the connection of a call, or nil.
func Of(call context.Context) *Conn {
	if p, ok := peer.FromContext(call); ok {
		return At(p.Addr)
	}
	return nil
}

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return &c.addr }

// TLS returns the result of the handshake, or nil without TLS. The caller must not modify it.
func (c *Conn) TLS() *tls.ConnectionState {
	if s := c.secure.Load(); s != nil {
		return &s.state
	}
	return nil
}

// stream returns the plaintext stream.
func (c *Conn) stream() io.ReadWriter {
	if s := c.secure.Load(); s != nil {
		return s
	}
	return c.Conn
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.replay) > 0 {
		return c.replay.take(p), nil
	}
	return c.stream().Read(p)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.stream().Write(p)
	c.written.Add(int64(n))
	return n, err
}

// Close implements net.Conn. It never waits for the client.
func (c *Conn) Close() error {
	if !c.set.remove(c) {
		return net.ErrClosed
	}
	c.notifyClose()
	err := c.Conn.Close()
	c.Session.Closed()
	return err
}

func (c *Conn) notifyClose() {
	if s := c.secure.Load(); s != nil {
		s.notifyClose()
	}
}

// Linger closes a connection whose client may still be sending: first the write side, then, after discarding input for
// a bounded time, the rest. An immediate close would reset the connection and could lose the last response.
func (c *Conn) Linger() {
	c.notifyClose()
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerMax))
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytesMax)
	}
	_ = c.Close()
}

// httpConn is a connection as the HTTP server sees it.
type httpConn struct{ *Conn }

// Close implements net.Conn. net/http closes at once after most last responses, even if the body is still arriving.
func (c httpConn) Close() error {
	if c.Uploading.Load() {
		c.Linger()
		return nil
	}
	return c.Conn.Close()
}

// Output tells how far a client has read.
type Output struct {
	// Delivered counts the bytes that have left the kernel's send queue. It lags by a write in progress.
	Delivered int64
	// Queued is the length of that queue, or 0 if it is not known.
	Queued int64
}

// RoundTrip returns a generous estimate of the link's round trip, or 0 if it is not known. The client's kernel answers
// for it, so a program that has stopped reading does not raise it.
func (c *Conn) RoundTrip() time.Duration { return roundTrip(c.Conn) }

// Output returns the current numbers. It never waits.
func (c *Conn) Output() Output {
	written, queued := c.written.Load(), unsent(c.Conn)
	return Output{Delivered: written - queued, Queued: queued}
}

// replay holds bytes that protocol detection has read and that the next reader must see.
type replay []byte

// take moves bytes to p, and frees the buffer with the last of them.
func (r *replay) take(p []byte) int {
	n := copy(p, *r)
	*r = (*r)[n:]
	if len(*r) == 0 {
		*r = nil
	}
	return n
}
