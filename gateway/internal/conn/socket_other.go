//go:build !unix

package conn

import (
	"net"

	"google.golang.org/grpc/mem"
)

// readiness is empty: these platforms offer no non-blocking access to a socket.
type readiness struct{}

func (*readiness) readOnReady(socket net.Conn, size int, pool mem.BufferPool) (*[]byte, int, error) {
	return readInto(socket, size, pool)
}

func unread(net.Conn) bool { return false }

func tryWrite(net.Conn, []byte) bool { return false }
