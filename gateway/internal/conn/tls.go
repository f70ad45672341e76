package conn

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"
)

// TLSListener marks a listener on which a Port serves TLS. Its Accept returns raw connections.
type TLSListener struct {
	net.Listener
	// Handshake runs the server's handshake on c and checks the client's certificate. It calls alpn with the
	// protocols that the client offers, to get those of the server.
	Handshake func(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error)
	// AlsoPlain allows connections without TLS too.
	AlsoPlain bool
}

// tlsStream is the plaintext side of a TLS connection.
type tlsStream struct {
	conn   *tls.Conn
	socket *tlsSocket
	state  tls.ConnectionState
	first  [1]byte // the only read buffer of an idle connection
}

// Read implements io.Reader.
func (s *tlsStream) Read(p []byte) (int, error) { return s.conn.Read(p) }

// readOnReady waits for one byte of plaintext. Only then does it take a buffer, which it fills with what crypto/tls has
// already received. Polling the socket instead would miss those records.
func (s *tlsStream) readOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	n, err := s.conn.Read(s.first[:])
	if n == 0 {
		return nil, 0, err
	}
	buffer := pool.Get(size)
	(*buffer)[0] = s.first[0]
	s.socket.paused = true
	for err == nil && n < len(*buffer) {
		var more int
		more, err = s.conn.Read((*buffer)[n:])
		n += more
	}
	s.socket.paused = false
	return buffer, n, nil // crypto/tls repeats a permanent error in the next read
}

// Write implements io.Writer.
func (s *tlsStream) Write(p []byte) (int, error) { return s.conn.Write(p) }

// notifyClose sends close_notify if that is possible without waiting.
func (s *tlsStream) notifyClose() {
	s.socket.closing.Store(true)
	if !s.socket.mu.TryLock() {
		return // a write may be waiting for the client
	}
	intact := s.socket.err == nil
	s.socket.mu.Unlock()
	if intact {
		_ = s.conn.CloseWrite()
	}
}

// tlsSocket is the socket as crypto/tls sees it.
type tlsSocket struct {
	net.Conn
	// replay and paused belong to the reading goroutine. While paused, a read times out without a system call.
	replay replay
	paused bool
	// closing makes writes fail instead of waiting.
	closing atomic.Bool

	mu  sync.Mutex // the reading goroutine writes too: alerts and key updates
	err error      // of the first failed write, after which the record stream is broken
}

// Read implements net.Conn.
func (s *tlsSocket) Read(p []byte) (int, error) {
	switch {
	case len(s.replay) > 0:
		return s.replay.take(p), nil
	case s.paused:
		return 0, os.ErrDeadlineExceeded // crypto/tls resumes after a read timeout
	default:
		return s.Conn.Read(p)
	}
}

// Write implements net.Conn.
func (s *tlsSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
	case !s.closing.Load():
		_, s.err = s.Conn.Write(p)
	case !tryWrite(s.Conn, p):
		s.err = net.ErrClosed
	}
	if s.err != nil {
		return 0, s.err
	}
	return len(p), nil
}
