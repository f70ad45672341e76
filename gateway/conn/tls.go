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
	conn    *tls.Conn
	socket  *tlsSocket
	state   tls.ConnectionState
	first   [1]byte // the only read buffer of an idle connection
	writing sync.Mutex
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

// Write implements io.Writer. It sends all records in one system call, where crypto/tls makes one for each.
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

// batches holds empty *[]byte buffers.
var batches sync.Pool

// tlsSocket is the socket as crypto/tls sees it.
type tlsSocket struct {
	net.Conn
	owner *Conn
	// replay and paused belong to the reading goroutine. While paused, a read times out without a system call.
	replay replay
	paused bool
	// closing makes writes fail instead of waiting.
	closing atomic.Bool

	mu    sync.Mutex // the reading goroutine writes too: alerts and key updates
	batch *[]byte
	err   error // of the first failed write, after which the record stream is broken
}

// AskToReconnect is for whoever has run the handshake, once that no longer trusts its certificate.
func (s *tlsSocket) AskToReconnect() { s.owner.release.insist() }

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
