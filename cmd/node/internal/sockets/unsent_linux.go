package sockets

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytesMax limits the data that the kernel queues on a client's socket without having sent it yet. By default,
// the kernel buffers megabytes for each client that does not read. cgroup v2 charges those buffers to the container,
// but the gateway's memory pool does not count them. Bytes in flight do not count toward the limit, so it does not slow
// down a fast link with a long round trip.
const unsentBytesMax = 128 << 10

// limitUnsent returns options with which each accepted socket queues at most unsentBytesMax unsent bytes. Further data
// stays with the writer.
func limitUnsent(options net.ListenConfig) net.ListenConfig {
	others := options.Control
	options.Control = func(network, address string, conn syscall.RawConn) error {
		if err := others(network, address, conn); err != nil {
			return err
		}
		return conn.Control(func(fd uintptr) {
			// The error is ignored, because a sandbox may not support this option.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax)
		})
	}
	options.SetMultipathTCP(false) // a Multipath TCP listener does not pass the option on to accepted sockets
	return options
}
