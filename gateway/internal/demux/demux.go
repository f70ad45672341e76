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
	// GRPCFirst says that the first server is the gRPC server.
	GRPCFirst bool
	// IsGRPC reports whether a request with these header fields is a gRPC call.
	IsGRPC func([]hpack.HeaderField) bool
	// ServeSecond hands a connection to the second server, and reports whether that took it. It is called at most once.
	ServeSecond func(Conn) bool
}

// shared is the state of the client's connection.
type shared struct {
	cfg                       Config
	client                    Conn
	grpc, http, first, second *side

	// These belong to the goroutine that reads: the first server's until the split, and then distribute.
	partial  buffer
	requests decoder

	writing sync.Mutex // held from translating frames until they are written; taken before mu

	mu           sync.Mutex
	changed      sync.Cond
	split        bool
	err          error            // ends reads, and waits for the window
	streams      map[uint32]*side // those that are open
	lastStream   uint32
	window       int64  // what the client accepts on the connection
	streamWindow uint32 // the client's SETTINGS_INITIAL_WINDOW_SIZE
	shrunk       bool   // by SETTINGS that are not acknowledged yet
	starved      int    // servers that wait because too much is held
	unacked      int    // SETTINGS of the client
	goneAway     bool
	goAwayStream uint32 // the last stream named in a GOAWAY, which must not grow
	control      buffer // frames for the client that no server has written
	held         heldStreams
	releasing    bool // writeOwn is writing
}

// New returns the first server's connection. The client's preface must have been read from client, and nothing else.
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

// side is the connection of one server.
type side struct {
	net.Conn // the client's, for its addresses
	shared   *shared

	// These belong to the goroutine that writes.
	partial   buffer
	responses decoder

	// shared.mu guards the rest.
	inbox    buffer
	open     bool
	draining bool   // takes no new streams, and may close without ending the connection
	window   int64  // the client's connection window, as this server knows it
	held     int64  // DATA that it has written, and that waits for window
	withheld uint32 // credit that this server grants at its start, and the first has granted already
	unacked  int    // SETTINGS in its inbox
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

// await waits until the inbox has input. Before the split it reads from the client itself, and may then return the
// pool's buffer for reuse. The caller holds mu.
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

// Close implements net.Conn. It closes the client's connection, unless this server has drained and the other has not.
// A server that has drained takes its responses for sent, so Close waits for those that are held.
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

// setDeadline does nothing after the split, when a deadline would also end the streams of the other server.
func (s *side) setDeadline(set func(net.Conn, time.Time) error, t time.Time) error {
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	if s.shared.split {
		return nil
	}
	return set(s.Conn, t)
}
