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
	// Handshake runs the server side of the TLS handshake on c, and checks the client's certificate. It calls alpn with
	// the protocols that the client offers, and alpn returns the protocols that the server supports.
	Handshake func(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error)
	// AlsoPlain allows connections without TLS too.
	AlsoPlain bool
}

// tlsStream is the plaintext side of a TLS connection.
type tlsStream struct {
	conn    *tls.Conn
	socket  *tlsSocket
	state   tls.ConnectionState
	first   [1]byte // the only read buffer of an idle connection
	writing sync.Mutex
}

// Read implements io.Reader.
func (s *tlsStream) Read(p []byte) (int, error) { return s.conn.Read(p) }

// readOnReady waits for one byte of plaintext. Only then does it take a buffer from the pool, which it fills with the
// data that crypto/tls has already received. Polling the socket for input instead would miss records that crypto/tls
// has buffered.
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
	return buffer, n, nil // err can be dropped: crypto/tls returns a permanent error again in the next read
}

// Write implements io.Writer. It sends many TLS records in one system call, whereas crypto/tls alone makes one call for
// each record.
func (s *tlsStream) Write(p []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if len(p) <= oneRecordBytes {
		return s.conn.Write(p)
	}
	for written := 0; written < len(p); written += batchBytesMax {
		s.socket.beginBatch()
		_, err := s.conn.Write(p[written:min(written+batchBytesMax, len(p))])
		if flushErr := s.socket.flush(); err == nil {
			err = flushErr
		}
		if err != nil {
			return written, err
		}
	}
	return len(p), nil
}

// notifyClose sends the TLS close_notify alert, if that is possible without blocking.
func (s *tlsStream) notifyClose() {
	s.socket.closing.Store(true)
	if !s.socket.mu.TryLock() {
		return // a write may be blocked on the client
	}
	intact := s.socket.err == nil
	s.socket.mu.Unlock()
	if intact {
		_ = s.conn.CloseWrite()
	}
}

// batches holds empty *[]byte buffers.
var batches sync.Pool

// tlsSocket wraps the raw socket for crypto/tls, so that writes can be batched and reads can be paused.
type tlsSocket struct {
	net.Conn
	owner *Conn
	// Only the reading goroutine uses replay and paused. While paused is true, a read times out without a system call.
	replay replay
	paused bool
	// closing makes a write fail if it would block.
	closing atomic.Bool

	mu    sync.Mutex // needed because the reading goroutine also writes: alerts and key updates
	batch *[]byte
	err   error // the error of the first failed write, after which the record stream is broken
}

// AskToReconnect asks the client to open a new connection. The code that ran the handshake calls it once it no longer
// trusts the client's certificate.
func (s *tlsSocket) AskToReconnect() { s.owner.release.insist() }

// Read implements net.Conn.
func (s *tlsSocket) Read(p []byte) (int, error) {
	switch {
	case len(s.replay) > 0:
		return s.replay.take(p), nil
	case s.paused:
		return 0, os.ErrDeadlineExceeded // a timeout, because crypto/tls can resume reading after one
	default:
		return s.Conn.Read(p)
	}
}

// Write implements net.Conn.
func (s *tlsSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batch != nil {
		*s.batch = append(*s.batch, p...)
	} else if err := s.send(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// beginBatch collects the following writes until flush.
func (s *tlsSocket) beginBatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch, _ = batches.Get().(*[]byte)
	if s.batch == nil {
		s.batch = new([]byte)
	}
}

func (s *tlsSocket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.send(*s.batch)
	*s.batch = (*s.batch)[:0]
	batches.Put(s.batch)
	s.batch = nil
	return err
}

// send writes to the socket. The caller holds the lock.
func (s *tlsSocket) send(p []byte) error {
	switch {
	case s.err != nil:
	case !s.closing.Load():
		_, s.err = s.Conn.Write(p)
	case !tryWrite(s.Conn, p):
		s.err = net.ErrClosed
	}
	return s.err
}
