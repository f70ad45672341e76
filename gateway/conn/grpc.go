package conn

import (
	"io"
	"net"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"

	"troupe/gateway/internal/demux"
)

// uploadChunkBytes is more than small calls bring at once, and less than a TLS record holds.
const uploadChunkBytes = 8 << 10

// grpcConn is a connection as the gRPC server gets it.
type grpcConn struct {
	demux.Conn
	session   Session
	writing   sync.Mutex // guards window, goAwayDue and the order of writes
	acks      ackJoiner
	window    window
	goAwayDue bool
	// adopted is closed at the handshake. Before it, a graceful stop closes the connection without GOAWAY.
	adopted chan struct{}
}

func newGRPCConn(c demux.Conn, session Session) *grpcConn {
	_, direct := c.(*Conn)
	return &grpcConn{Conn: c, session: session, acks: ackJoiner{to: c}, window: window{fixed: !direct, session: session},
		adopted: make(chan struct{})}
}

// Write implements net.Conn.
func (c *grpcConn) Write(p []byte) (int, error) {
	if len(p) >= yieldBytesMin && len(p) < yieldBytesMax && c.session.Streams() > 1 {
		// One event often goes to many streams, and the scheduler runs the writer as soon as the first has woken it.
		// Yielding lets the others queue their messages, which then leave in one write instead of one each.
		runtime.Gosched()
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.window.raise(p, time.Now) // p is grpc-go's write buffer, which it does not read again
	n, err := c.acks.Write(p)
	c.sendDueGoAway()
	return n, err
}

// ReadOnReady lets the handlers run between the pieces of an upload, if memory is scarce. grpc-go would otherwise copy
// a stream's whole window before its handler gets to charge or refuse it. On a member that lacks CPU time, 75 puts of
// 1 MiB would so take 75 MiB that nothing counts.
func (c *grpcConn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	buffer, n, err := c.Conn.ReadOnReady(size, pool)
	if n >= uploadChunkBytes && c.session.Crowded() {
		runtime.Gosched()
	}
	return buffer, n, err
}

// Close implements net.Conn. When it returns, grpc-go ends all remaining streams at once.
func (c *grpcConn) Close() error {
	defer c.session.EndStreams()
	return c.Conn.Close()
}

// ReadOnReady takes a buffer from the pool only when there is input. grpc-go looks for this method; without it, every
// idle connection would hold a read buffer.
func (c *Conn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	if len(c.replay) > 0 {
		return readInto(c, size, pool)
	}
	if s := c.secure.Load(); s != nil {
		return s.readOnReady(size, pool)
	}
	return c.ready.readOnReady(c.Conn, size, pool)
}

// readInto is ReadOnReady for a reader that needs the buffer while it waits.
func readInto(from io.Reader, size int, pool mem.BufferPool) (*[]byte, int, error) {
	b := pool.Get(size)
	n, err := from.Read(*b)
	if n == 0 && err != nil {
		pool.Put(b)
		return nil, 0, err
	}
	return b, n, nil // an error that came with bytes comes again
}

// Credentials makes a gRPC server report the handshake that a Port has done: the AuthInfo of a call's peer is a
// credentials.TLSInfo under TLS, and nil otherwise.
func Credentials() credentials.TransportCredentials {
	return portCredentials{insecure.NewCredentials()}
}

type portCredentials struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (portCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if g, ok := c.(*grpcConn); ok {
		close(g.adopted)
	}
	if accepted := At(c.RemoteAddr()); accepted != nil && accepted.TLS() != nil {
		return c, credentials.TLSInfo{State: *accepted.TLS(),
			SecurityLevel: credentials.PrivacyAndIntegrity}, nil
	}
	return c, nil, nil
}

// Clone implements credentials.TransportCredentials.
func (p portCredentials) Clone() credentials.TransportCredentials { return p }
