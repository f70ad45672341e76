//go:build !linux || race

package rawsocket

import (
	"net"
	"syscall"
)

// Wrap returns plain unchanged in this build. Systems other than Linux have no stable system call interface, and the
// race detector must see every read and write.
func Wrap(plain net.Conn) net.Conn { return plain }

// Read is syscall.Read.
func Read(fd int, p []byte) (int, error) { return syscall.Read(fd, p) }
