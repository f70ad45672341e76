package sockets

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
)

// stateListen is the state of a listening socket in /proc/net/tcp.
const stateListen = 10

// PortServedError means that another process listens on a client port or a peer port of this member.
type PortServedError struct{ Err error }

func (e PortServedError) Error() string { return fmt.Sprint(e.Err) }
func (e PortServedError) Unwrap() error { return e.Err }

// explainInUse refines an EADDRINUSE error from binding a client or peer port, which has two possible causes. If
// another server may be listening on the port, explainInUse returns a PortServedError. Otherwise the kernel has
// probably given the port to an outgoing connection for a short time, and explainInUse adds that hint to the error.
func explainInUse(err error) error {
	failure, failed := errors.AsType[*net.OpError](err)
	if !failed || !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	if address, isTCP := failure.Addr.(*net.TCPAddr); isTCP && !mayHaveListener(address) {
		return fmt.Errorf("%w; no process listens there, so an outgoing connection probably uses the port; to prevent "+
			"that, add the port to the sysctl net.ipv4.ip_local_reserved_ports", err)
	}
	return PortServedError{err}
}

// mayHaveListener reports whether a listening socket in /proc/net conflicts with the address. It also returns true if
// the list of sockets cannot be read.
func mayHaveListener(address *net.TCPAddr) bool {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return true
	}
	ipv4, err := proc.NetTCP() //nolint:staticcheck // Its successor uses netlink, which the systemd unit forbids.
	if err != nil {
		return true
	}
	ipv6, _ := proc.NetTCP6() //nolint:staticcheck // As above. The kernel may lack IPv6.
	isWildcard := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	for _, s := range slices.Concat(ipv4, ipv6) {
		overlaps := isWildcard(address.IP) || isWildcard(s.LocalAddr) || s.LocalAddr.Equal(address.IP)
		if s.St == stateListen && s.LocalPort == uint64(address.Port) && overlaps {
			return true
		}
	}
	return false
}
