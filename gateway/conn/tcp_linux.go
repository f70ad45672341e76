package conn

import (
	"net"
	"time"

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

// roundTrip returns TCP's smoothed round trip plus four deviations, as in RFC 6298, or 0 if that is not known.
func roundTrip(socket net.Conn) (estimate time.Duration) {
	control(socket, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			estimate = (time.Duration(info.Rtt) + 4*time.Duration(info.Rttvar)) * time.Microsecond
		}
	})
	return estimate
}
