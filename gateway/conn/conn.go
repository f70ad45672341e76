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
	net.Conn // the raw socket
	// ID numbers the connections of a Set from 1.
	ID uint64
	// Since is when the connection was accepted.
	Since time.Time
	// Session is the application's state for this connection.
	Session Session
	// Spent is true if an HTTP/1.1 request was not read to its end, so that the connection cannot carry another request.
	Spent atomic.Bool
	// Uploading is true if the current HTTP/1.1 request has a body, part of which may not have arrived yet.
	Uploading atomic.Bool

	set     *Set
	addr    addr
	secure  atomic.Pointer[tlsStream] // nil without TLS, and during the handshake
	replay  replay
	ready   readiness
	grpc    atomic.Bool // true if the connection carries gRPC calls, possibly beside other HTTP
	written atomic.Int64
	// arrivals counts the connection's gRPC calls.
	arrivals atomic.Uint64
	release  release

	port *Port // the port that accepted the connection, or nil
	// endDetection cancels protocol detection, including the waits that closing the socket does not interrupt.
	endDetection context.CancelFunc

	// The following fields are written only while the set's lock is held.
	kept      atomic.Bool
	everKept  bool
	kind      atomic.Pointer[Kind]
	requests  int
	element   *list.Element // the entry in port.evictable, or nil
	protected time.Time     // the connection cannot be evicted before this time
}

// addr is a remote address with a pointer back to its connection. A gRPC handler can get only the peer's address, so At
// and Of find the connection through this type.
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

// Linger closes a connection whose client may still be sending. It closes the write side first, discards input for a
// limited time, and then closes the rest. An immediate close would reset the connection, and the client could lose the
// last response.
func (c *Conn) Linger() {
	c.notifyClose()
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerMax))
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytesMax)
	}
	_ = c.Close()
}

// httpConn wraps a connection that is handed to the HTTP server.
type httpConn struct{ *Conn }

// Close implements net.Conn. It uses Linger if a request body may still be arriving. After most final responses,
// net/http closes the connection at once, and the resulting reset could lose that response.
func (c httpConn) Close() error {
	if c.Uploading.Load() {
		c.Linger()
		return nil
	}
	return c.Conn.Close()
}

// Output shows how much of a connection's output has reached the client.
type Output struct {
	// Delivered counts the bytes that have left the kernel's send queue. It is too low while a write is in progress.
	Delivered int64
	// Queued is the number of bytes in the kernel's send queue, or 0 if that is not known.
	Queued int64
}

// RoundTrip returns a generous estimate of the network round trip to the client, or 0 if it is not known. The estimate
// comes from TCP acknowledgements, which the client's kernel sends, so a client program that has stopped reading does
// not raise it.
func (c *Conn) RoundTrip() time.Duration { return roundTrip(c.Conn) }

// Output returns the connection's current Output. It never blocks.
func (c *Conn) Output() Output {
	written, queued := c.written.Load(), unsent(c.Conn)
	return Output{Delivered: written - queued, Queued: queued}
}

// replay holds the bytes that protocol detection has already read from a connection, and that the next reader must
// receive first.
type replay []byte

// take moves bytes from the buffer to p, and frees the buffer once it is empty.
func (r *replay) take(p []byte) int {
	n := copy(p, *r)
	*r = (*r)[n:]
	if len(*r) == 0 {
		*r = nil
	}
	return n
}
