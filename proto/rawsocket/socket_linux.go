//go:build !race

package rawsocket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// bytesMax is the largest read or write that uses a raw system call. The runtime cannot preempt a raw call, so a long
// one would delay the garbage collector.
const bytesMax = 128 << 10

// conn is a TCP connection whose small reads and writes use raw system calls. It has the same methods and errors as the
// connection that it wraps.
type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the state of the current read or write of a conn. The closure attempt is created once for each
// connection, so that reads and writes do not allocate.
type transfer struct {
	mu      sync.Mutex
	attempt func(fd uintptr) (done bool)
	p       []byte
	n       int
	err     error
}

// Wrap returns a connection that reads and writes with raw system calls. If plain is not a TCP connection, Wrap returns
// it unchanged.
func Wrap(plain net.Conn) net.Conn {
	socket, ok := plain.(*net.TCPConn)
	if !ok {
		return plain
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return plain
	}
	c := &conn{TCPConn: socket, raw: raw}
	c.in.attempt = func(fd uintptr) bool {
		c.in.n, c.in.err = Read(int(fd), c.in.p)
		return !errors.Is(c.in.err, syscall.EAGAIN)
	}
	c.out.attempt = func(fd uintptr) bool {
		for c.out.err = nil; c.out.n < len(c.out.p) && c.out.err == nil; {
			var n int
			n, c.out.err = call(syscall.SYS_WRITE, int(fd), c.out.p[c.out.n:])
			c.out.n += n
		}
		return !errors.Is(c.out.err, syscall.EAGAIN)
	}
	return c
}

// Read is like syscall.Read, but makes a raw system call. fd must be a non-blocking socket of package net.
func Read(fd int, p []byte) (int, error) {
	return call(syscall.SYS_READ, fd, p)
}

func call(trap uintptr, fd int, p []byte) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
		if errno == 0 {
			return int(n), nil
		} else if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > bytesMax {
		return c.TCPConn.Read(p)
	}
	n, err := c.run(&c.in, "read", p, c.raw.Read)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	if len(p) > bytesMax {
		return c.TCPConn.Write(p)
	}
	return c.run(&c.out, "write", p, c.raw.Write)
}

func (c *conn) run(t *transfer, op string, p []byte, whenReady func(func(uintptr) bool) error) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.p, t.n, t.err = p, 0, nil
	err := whenReady(t.attempt)
	t.p = nil
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = op
	} else if t.err != nil {
		cause := os.NewSyscallError(op, t.err)
		err = &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
	}
	return t.n, err
}
