package sockets

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytesMax is how much a client's socket queues beyond what is on its way. The kernel would take megabytes for
// each client that does not read, and cgroup v2 charges those to the container, unseen by the gateway's pool. Bytes in
// flight do not count, so a long fast link stays full.
const unsentBytesMax = 128 << 10

// limitUnsent returns options under which the accepted sockets leave unsent bytes with their writers.
func limitUnsent(options net.ListenConfig) net.ListenConfig {
	others := options.Control
	options.Control = func(network, address string, conn syscall.RawConn) error {
		if err := others(network, address, conn); err != nil {
			return err
		}
		return conn.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax) // sandboxes may lack it
		})
	}
	options.SetMultipathTCP(false) // such a listener does not pass the option on
	return options
}
