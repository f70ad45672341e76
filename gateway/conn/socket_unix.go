//go:build unix

package conn

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"google.golang.org/grpc/mem"

	"troupe/proto/rawsocket"
)

// readiness is what a connection needs to wait for bytes without a buffer. One goroutine uses it.
type readiness struct {
	raw  syscall.RawConn
	read func(fd uintptr) bool

	size   int
	pool   mem.BufferPool
	buffer *[]byte
	n      int
	err    error
}

// readOnReady waits until the socket is readable, then reads into a buffer from the pool.
func (r *readiness) readOnReady(socket net.Conn, size int, pool mem.BufferPool) (*[]byte, int, error) {
	if r.read == nil && !r.open(socket) {
		return readInto(socket, size, pool)
	}
	r.size, r.pool = size, pool
	err := r.raw.Read(r.read)
	buffer, n := r.buffer, r.n
	if err == nil {
		err = r.err
	}
	if err == nil && n == 0 {
		err = io.EOF
	}
	r.buffer, r.pool, r.n, r.err = nil, nil, 0, nil
	if err != nil {
		if buffer != nil {
			pool.Put(buffer)
		}
		return nil, 0, err
	}
	return buffer, n, nil
}

// open prepares raw reads. It returns false for a connection that is not a bare socket.
func (r *readiness) open(conn net.Conn) bool {
	socket, bare := conn.(syscall.Conn)
	if !bare {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	r.raw = raw
	r.read = func(fd uintptr) bool {
		b := r.pool.Get(r.size)
		n, err := rawsocket.Read(int(fd), *b)
		for errors.Is(err, syscall.EINTR) {
			n, err = rawsocket.Read(int(fd), *b)
		}
		if err != nil {
			r.pool.Put(b)
			if errors.Is(err, syscall.EAGAIN) {
				return false // wait, without a buffer
			}
			r.err = os.NewSyscallError("read", err)
			return true
		}
		r.buffer, r.n = b, n
		return true
	}
	return true
}

// control calls f with the socket's descriptor, which is non-blocking, if it has one and is open.
func control(socket net.Conn, f func(fd int)) {
	if c, ok := socket.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}

// unread reports whether input, or the end of input, is waiting in the kernel.
func unread(socket net.Conn) (waiting bool) {
	control(socket, func(fd int) {
		var b [1]byte
		_, _, err := syscall.Recvfrom(fd, b[:], syscall.MSG_PEEK)
		waiting = err == nil
	})
	return waiting
}

// tryWrite writes without waiting and reports whether the kernel took all of p.
func tryWrite(socket net.Conn, p []byte) (ok bool) {
	control(socket, func(fd int) {
		n, err := syscall.Write(fd, p)
		ok = err == nil && n == len(p)
	})
	return ok
}
