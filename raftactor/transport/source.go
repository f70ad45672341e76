package transport

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"troupe/proto/rawsocket"
)

// directDialer connects to peers without a proxy, and chooses the source address.
//
// The kernel may pick a source that the peers do not know, such as a floating address of keepalived. A peer then
// rejects the connection because this member's certificate lacks that address, or a firewall drops the connection.
// Always binding to the advertised address is no solution: a host with two networks may reach some peers only from its
// other address. So the kernel chooses until its choice fails, and directDialer then tries the advertised address. If
// that fails too, the next connection uses the kernel's choice again.
type directDialer struct {
	network string
	dialer  *net.Dialer
	tls     Connector
	routes  *Routes
	// last, if set, dials a host name at its last known IP address while the resolver fails.
	last *lastAddresses
	log  *limitedLog
}

// dial returns a connection without TLS.
func (d *directDialer) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, _, err := d.connect(ctx, address)
	return conn, err
}

// dialTLS returns a connection with TLS. If the peer rejects the connection, the next dial uses the other source
// address, if there is one: the advertised address instead of the kernel's choice, or the reverse.
func (d *directDialer) dialTLS(ctx context.Context, address string) (net.Conn, error) {
	socket, source, err := d.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	rejected := func() {
		if other, exists := d.otherSource(context.WithoutCancel(ctx), source, socket.RemoteAddr()); exists {
			d.routes.setSource(address, other)
		}
	}
	conn, err := connectTLS(ctx, d.tls, socket, address)
	if err != nil {
		if isAlert(err) || closedByPeer(err) {
			rejected()
		}
		return nil, err
	}
	return &trialConn{Conn: conn, onResult: func(accepted bool) {
		switch {
		case !accepted:
			rejected()
		case source.IsValid():
			d.log.problem("source").Stringer("local-addr", source).Str("remote-addr", address).
				Msg("connecting to a peer from the advertised address, because a connection from another address failed")
		}
	}}, nil
}

// connect dials from the source address that is remembered for address: the kernel's choice or this member's advertised
// address. If that fails, it tries the other of the two, unless there is none or the peer has evidently stopped. It
// returns the source that it has used, which is the zero value for the kernel's choice.
func (d *directDialer) connect(ctx context.Context, address string) (net.Conn, netip.Addr, error) {
	known := d.routes.get(address)
	conn, err := d.connectFrom(ctx, known.source, address)
	failure, failed := errors.AsType[*net.OpError](err)
	if !failed || known.peerStopped(failure) {
		return conn, known.source, err
	}
	if known.source != known.connectedFrom { // the source was only a guess after a rejected connection
		d.routes.setSource(address, netip.Addr{})
	}
	if other, exists := d.otherSource(ctx, known.source, failure.Addr); exists {
		// Most often the peer is just down. Use a short timeout, so that the next attempt from the first source is not
		// delayed for long.
		ctx, cancel := context.WithTimeout(ctx, d.dialer.Timeout/4)
		defer cancel()
		if conn, otherErr := d.connectFrom(ctx, other, address); otherErr == nil {
			d.routes.setSource(address, other)
			return conn, other, nil
		}
	}
	return nil, known.source, err // a firewall that refuses the other source does not mean that the peer is down
}

// peerStopped reports whether the peer has refused a connection from the same source address from which it accepted
// the last connection. The peer has then stopped, and trying another source would only delay the failover.
func (r route) peerStopped(failure *net.OpError) bool {
	if !errors.Is(failure, syscall.ECONNREFUSED) || !r.connectedFrom.IsValid() {
		return false
	}
	if r.source.IsValid() {
		return r.source == r.connectedFrom
	}
	return sourceFor(failure.Addr, netip.Addr{}) == r.connectedFrom
}

func (d *directDialer) connectFrom(ctx context.Context, source netip.Addr, address string) (conn net.Conn, err error) {
	dialer := *d.dialer
	if source.IsValid() {
		dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
	}
	if d.last != nil {
		conn, err = d.last.dial(ctx, &dialer, address)
	} else {
		socket, _ := ctx.Value(socketKey{}).(string)
		conn, err = dialer.DialContext(ctx, d.network, cmp.Or(socket, address))
	}
	if err != nil {
		return nil, err
	}
	d.routes.update(address, func(known *route) { known.connectedFrom = localIP(conn) })
	return rawsocket.Wrap(conn), nil
}

// otherSource returns the source address to try next. failed is the source of the connection that has failed, and the
// zero address stands for the kernel's choice. ok is false if there is no alternative to the kernel's choice. That is
// usually so because the kernel already picks an advertised address.
func (d *directDialer) otherSource(ctx context.Context, failed netip.Addr, remote net.Addr) (_ netip.Addr, ok bool) {
	if failed.IsValid() {
		return netip.Addr{}, true
	}
	picked := sourceFor(remote, netip.Addr{})
	if !picked.IsValid() || d.dialer.LocalAddr != nil {
		return netip.Addr{}, false
	}
	own := d.ownAddresses(ctx, picked.Is4())
	// An advertised address may be one from which the host cannot connect: Debian's /etc/hosts gives the host's name a
	// loopback address, and a host behind NAT does not have its public address.
	usable := slices.IndexFunc(own, func(a netip.Addr) bool { return sourceFor(remote, a).IsValid() })
	if usable < 0 || slices.Contains(own, picked) {
		return netip.Addr{}, false
	}
	return own[usable], true
}

// sourceFor returns the source address of a connection to a peer, or the zero value if there is no route. The kernel
// picks the source if wanted is the zero value. Connecting a UDP socket sends no packet.
func sourceFor(remote net.Addr, wanted netip.Addr) netip.Addr {
	peer, isTCP := remote.(*net.TCPAddr)
	if !isTCP {
		return netip.Addr{}
	}
	local := net.UDPAddrFromAddrPort(netip.AddrPortFrom(wanted, 0))
	conn, err := net.DialUDP("udp", local, net.UDPAddrFromAddrPort(peer.AddrPort()))
	if err != nil {
		return netip.Addr{}
	}
	defer func() { _ = conn.Close() }()
	return localIP(conn)
}

// localIP returns the local IP address of conn, or the zero value for a Unix socket.
func localIP(conn net.Conn) netip.Addr {
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return local.Addr()
}

// ownAddresses returns the IPv4 or the IPv6 addresses of the hosts in this member's advertised peer URLs.
func (d *directDialer) ownAddresses(ctx context.Context, ipv4 bool) (own []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, d.dialer.Timeout)
	defer cancel()
	for _, host := range d.routes.ownHosts {
		addresses, _ := d.dialer.Resolver.LookupNetIP(ctx, "ip", host) // a name that fails to resolve offers no source
		for _, a := range addresses {
			if a = a.Unmap(); a.Is4() == ipv4 && !a.IsUnspecified() {
				own = append(own, a)
			}
		}
	}
	return own
}
