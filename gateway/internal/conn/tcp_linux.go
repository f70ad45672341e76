package conn

import (
	"math"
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

// inFlight reports whether segments are unacknowledged although the client's receive window is open. Kernels before 5.4
// do not report the window, so it is always false there.
func inFlight(socket net.Conn) (waiting bool) {
	control(socket, func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		waiting = err == nil && info.Unacked > 0 && info.Snd_wnd > 0
	})
	return waiting
}

// setUserTimeout sets TCP_USER_TIMEOUT and reports whether the socket supports it. 0 restores the kernel's default.
func setUserTimeout(socket net.Conn, timeout time.Duration) (ok bool) {
	control(socket, func(fd int) {
		milliseconds := int(min(timeout.Milliseconds(), math.MaxInt32))
		ok = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, milliseconds) == nil
	})
	return ok
}
