package demux

import (
	"cmp"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/mem"
)

// Conn is a connection that can wait for input without holding a buffer.
type Conn interface {
	net.Conn
	// ReadOnReady waits for input, and returns it in a buffer of the given size from the pool.
	ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error)
}

// Config describes the two servers.
type Config struct {
	// GRPCFirst is true if the gRPC server is the first server, which gets the connection from the start.
	GRPCFirst bool
	// IsGRPC reports whether a request with these header fields is a gRPC call.
	IsGRPC func([]hpack.HeaderField) bool
	// ServeSecond hands a connection to the second server, and reports whether the server has taken it. It is called at
	// most once.
	ServeSecond func(Conn) bool
}

// shared is the state of the client's connection, which the sides of both servers share.
type shared struct {
	cfg                       Config
	client                    Conn
	grpc, http, first, second *side

	// Only the reading goroutine uses these two fields. Before the second server starts (the split), that is the first
	// server's goroutine. Afterwards it is distribute.
	partial  buffer
	requests decoder

	writing sync.Mutex // held while frames are translated and written; lock it before mu

	mu           sync.Mutex
	changed      sync.Cond
	split        bool
	err          error            // once set, ends all reads and all waits for the window
	streams      map[uint32]*side // the server of each open stream
	lastStream   uint32
	window       int64  // the client's remaining connection window
	streamWindow uint32 // the client's SETTINGS_INITIAL_WINDOW_SIZE
	shrunk       bool   // the client has lowered streamWindow, and is still owed the ack
	starved      int    // the number of servers waiting in awaitSpace
	unacked      int    // the client's SETTINGS frames not yet acknowledged
	goneAway     bool
	goAwayStream uint32 // the last stream ID sent in a GOAWAY; a later GOAWAY must not raise it
	control      buffer // frames for the client that this package has generated itself
	held         heldStreams
	releasing    bool // true while writeOwn is writing
}

// New returns the connection to hand to the first server. The caller must have read the HTTP/2 preface from client, and
// nothing more.
func New(client Conn, cfg Config) Conn {
	c := &shared{cfg: cfg, client: client, requests: decoder{bounded: true}, streams: make(map[uint32]*side),
		window: windowInitial, streamWindow: windowInitial, goAwayStream: streamIDMax}
	c.changed.L = &c.mu
	c.first = &side{Conn: client, shared: c, open: true, window: windowInitial}
	c.second = &side{Conn: client, shared: c, window: windowInitial, withheld: WindowBytes - windowInitial}
	c.grpc, c.http = c.first, c.second
	if !cfg.GRPCFirst {
		c.grpc, c.http = c.second, c.first
	}
	c.first.inbox.add([]byte(http2.ClientPreface))
	return c.first
}

// fail ends the connection for both servers. The caller holds mu.
func (c *shared) fail(err error) {
	c.err = cmp.Or(c.err, err)
	c.changed.Broadcast()
}

// side is the net.Conn that one of the two servers uses.
type side struct {
	net.Conn // the client's connection, embedded for its addresses
	shared   *shared

	// Only the server's writing goroutine uses these two fields.
	partial   buffer
	responses decoder

	// shared.mu guards the remaining fields.
	inbox    buffer
	open     bool
	draining bool   // the server takes no new streams, and may close without ending the connection
	window   int64  // the client's connection window, as this server has been told it
	held     int64  // DATA bytes that this server has written, and that wait for the client's window
	withheld uint32 // initial window credit of this server to drop, as the first server granted it already
	unacked  int    // SETTINGS frames from the client that this server has not acknowledged
}

// Read implements net.Conn.
func (s *side) Read(p []byte) (int, error) {
	c := s.shared
	c.mu.Lock()
	defer c.mu.Unlock()
	scratch, err := s.await(readBytes, spare)
	if scratch != nil {
		spare.Put(scratch)
	}
	if err != nil {
		return 0, err
	}
	return s.take(p), nil
}

// ReadOnReady implements Conn.
func (s *side) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	b, err := s.await(size, pool)
	if err != nil {
		return nil, 0, err
	}
	if b == nil {
		b = pool.Get(size)
	}
	return b, s.take(*b), nil
}

// await waits until s.inbox, the queue of the client's frames for this server, has input. While only one of the two
// servers (grpc-go and net/http) uses the connection, await reads from the client itself. It may then return the buffer
// that it took from pool, which the caller can reuse or must put back. The caller holds mu.
func (s *side) await(size int, pool mem.BufferPool) (*[]byte, error) {
	c := s.shared
	for len(s.inbox.data) == 0 {
		switch {
		case !s.open:
			return nil, net.ErrClosed
		case c.err != nil:
			return nil, c.err
		case c.split:
			c.changed.Wait()
			continue
		}
		b, err := c.receive(size, pool)
		if err != nil {
			return nil, err
		}
		if c.split {
			go c.distribute()
		}
		if len(s.inbox.data) > 0 {
			return b, nil
		}
		pool.Put(b)
	}
	return nil, nil
}

func (s *side) take(p []byte) int {
	n := copy(p, s.inbox.data)
	if len(s.inbox.data) > inboxBytes {
		s.shared.changed.Broadcast()
	}
	s.inbox.drop(n)
	return n
}

// Close implements net.Conn for one of the two servers (grpc-go and net/http) that share the client's connection. It
// also closes that connection, unless this server has drained after a graceful GOAWAY and the other server is still
// open.
//
// A server that has drained assumes that all its responses have been sent. So Close first waits for any of its frames
// that are still held back by flow control.
func (s *side) Close() error {
	c := s.shared
	c.mu.Lock()
	s.open = false
	s.inbox.drop(len(s.inbox.data))
	c.changed.Broadcast()
	for s.draining && (s.held > 0 || c.releasing) && c.err == nil {
		c.changed.Wait()
	}
	last := !s.draining || !c.first.open && !c.second.open
	if last {
		c.fail(net.ErrClosed)
	}
	c.changed.Broadcast()
	c.mu.Unlock()
	if last {
		return c.client.Close()
	}
	return nil
}

// SetDeadline implements net.Conn.
func (s *side) SetDeadline(t time.Time) error { return s.setDeadline(net.Conn.SetDeadline, t) }

// SetReadDeadline implements net.Conn.
func (s *side) SetReadDeadline(t time.Time) error { return s.setDeadline(net.Conn.SetReadDeadline, t) }

// SetWriteDeadline implements net.Conn.
func (s *side) SetWriteDeadline(t time.Time) error {
	return s.setDeadline(net.Conn.SetWriteDeadline, t)
}

// setDeadline sets a deadline on the client's connection. It does nothing once both servers share the connection,
// because the deadline would also end the streams of the other server.
func (s *side) setDeadline(set func(net.Conn, time.Time) error, t time.Time) error {
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	if s.shared.split {
		return nil
	}
	return set(s.Conn, t)
}
