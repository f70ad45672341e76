//go:build !linux || race

package rawsocket

import (
	"net"
	"syscall"
)

// Wrap changes nothing here. Other systems have no stable system calls, and the race detector must see each one.
func Wrap(plain net.Conn) net.Conn { return plain }

// Read is syscall.Read.
func Read(fd int, p []byte) (int, error) { return syscall.Read(fd, p) }
