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

// uploadChunkBytes is the size from which a read counts as part of an upload. It is more than small calls deliver in
// one read, and less than a full TLS record.
const uploadChunkBytes = 8 << 10

// grpcConn wraps a connection that is handed to the gRPC server.
type grpcConn struct {
	demux.Conn
	session   Session
	writing   sync.Mutex // guards window, goAwayDue and the order of writes
	acks      ackJoiner
	window    window
	goAwayDue bool
	// adopted is closed when grpc-go runs its handshake for the connection. Until then, a graceful stop would close the
	// connection without sending GOAWAY.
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
		// One watch event often goes to many streams, and Go's scheduler runs the writer as soon as the first stream has
		// woken it. Yielding lets the other streams queue their messages, which are then sent in one write instead of one
		// write each.
		runtime.Gosched()
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.window.raise(p, time.Now) // modifies p, which is safe: grpc-go does not read its write buffer again
	n, err := c.acks.Write(p)
	c.sendDueGoAway()
	return n, err
}

// ReadOnReady reads the next input. If memory is scarce, it yields after each large read, so that handlers can run
// between the chunks of an upload.
//
// Without the yield, grpc-go would buffer a stream's whole flow-control window before the handler could charge that
// memory or reject the call. On a member that is short of CPU time, 75 puts of 1 MiB would then hold 75 MiB that no
// limit accounts for.
func (c *grpcConn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	buffer, n, err := c.Conn.ReadOnReady(size, pool)
	if n >= uploadChunkBytes && c.session.Crowded() {
		runtime.Gosched()
	}
	return buffer, n, err
}

// Close implements net.Conn. It calls Session.EndStreams before it returns, because grpc-go then ends all remaining
// streams at once.
func (c *grpcConn) Close() error {
	defer c.session.EndStreams()
	return c.Conn.Close()
}

// ReadOnReady waits for input, and only then takes a buffer from the pool to read into. grpc-go uses this method if a
// connection has it. Without it, every idle connection would hold a read buffer.
func (c *Conn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	if len(c.replay) > 0 {
		return readInto(c, size, pool)
	}
	if s := c.secure.Load(); s != nil {
		return s.readOnReady(size, pool)
	}
	return c.ready.readOnReady(c.Conn, size, pool)
}

// readInto implements ReadOnReady for a plain io.Reader, which has to hold the buffer while it waits for input.
func readInto(from io.Reader, size int, pool mem.BufferPool) (*[]byte, int, error) {
	b := pool.Get(size)
	n, err := from.Read(*b)
	if n == 0 && err != nil {
		pool.Put(b)
		return nil, 0, err
	}
	return b, n, nil // if an error came together with the bytes, the next read returns it again
}

// Credentials returns transport credentials for a gRPC server whose TLS handshakes a Port has already done. With them,
// the AuthInfo of a call's peer is a credentials.TLSInfo on a TLS connection, and nil on other connections.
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
