package conn

import (
	"net"

	"golang.org/x/sys/unix"
)

// unsent returns the number of written bytes that the client has not acknowledged, or 0 if that is not known.
func unsent(socket net.Conn) (bytes int64) {
	control(socket, func(fd int) {
		if n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil {
			bytes = int64(n)
		}
	})
	return bytes
}
