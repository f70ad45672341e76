package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// The kernel picks kernelPick as the source of connections to the loopback network. Linux has ownAddress there too.
const kernelPick, ownAddress = "127.0.0.1", "127.0.0.2"

// choosyTLS admits callers from one address, as a peer does that compares the address with the caller's certificate.
type choosyTLS struct {
	testTLS
	admitted *atomic.Pointer[string]
	// fromOwn counts the connections from ownAddress.
	fromOwn *atomic.Int64
}

func (s choosyTLS) Handshake(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error) {
	caller, _, _ := strings.Cut(c.RemoteAddr().String(), ":")
	if caller == ownAddress {
		s.fromOwn.Add(1)
	}
	if caller != *s.admitted.Load() {
		return rejectingTLS{s.testTLS}.Handshake(ctx, c, alpn)
	}
	return s.testTLS.Handshake(ctx, c, alpn)
}

func TestSource_TheAdvertisedAddressReplacesARejectedOne(t *testing.T) {
	for name, c := range map[string]struct {
		admitted   string
		advertised []string
	}{
		"floating address":           {ownAddress, []string{ownAddress}},
		"advertised in two families": {ownAddress, []string{"::1", ownAddress}},
		"two networks":               {kernelPick, []string{ownAddress}},
		"advertised in IPv6 only":    {kernelPick, []string{"::1"}},
	} {
		t.Run(name, func(t *testing.T) {
			peer, b := choosyTLS{newTestTLS(t), new(atomic.Pointer[string]), new(atomic.Int64)}, startNode(t, 2)
			peer.admitted.Store(&c.admitted)
			a := startNode(t, 1, func(cfg *Config) { cfg.Dial.TLS, cfg.Dial.Routes = peer.testTLS, NewRoutes(c.advertised) })
			b.know(a.self)
			a.know(memberAt(2, "https://"+b.serveTLS(t, peer, "tcp", "127.0.0.1:0")))
			a.waitReached(t, 2, true)
			if c.admitted == ownAddress {
				a.waitLog(t, "from the advertised address")
			} else if n := peer.fromOwn.Load(); n > 0 {
				t.Errorf("%d connections were bound, although the kernel's choice works", n)
			}
		})
	}
}

func TestSource_ARejectedAdvertisedAddressIsGivenUp(t *testing.T) {
	peer, b := choosyTLS{newTestTLS(t), new(atomic.Pointer[string]), new(atomic.Int64)}, startNode(t, 2)
	peer.admitted.Store(new(kernelPick))
	address, routes := b.serveTLS(t, peer, "tcp", "127.0.0.1:0"), NewRoutes([]string{ownAddress})
	routes.setSource(address, netip.MustParseAddr(ownAddress))
	a := startNode(t, 1, func(cfg *Config) { cfg.Dial.TLS, cfg.Dial.Routes = peer.testTLS, routes })
	b.know(a.self)
	a.know(memberAt(2, "https://"+address))
	a.waitReached(t, 2, true)
}

func TestSource_AFailedConnectionIsTriedFromTheOtherAddress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	var failures []error // of the next attempts
	firewall := func(string, string, syscall.RawConn) (err error) {
		if len(failures) > 0 {
			err, failures = failures[0], failures[1:]
		}
		return err
	}
	d := &directDialer{network: "tcp", routes: NewRoutes([]string{ownAddress}),
		dialer: &net.Dialer{Timeout: 4 * testTimeout, Control: firewall}}
	const refused, dropped, lost = syscall.ECONNREFUSED, syscall.ETIMEDOUT, syscall.EADDRNOTAVAIL
	for _, step := range []struct {
		name     string
		failures []error
		source   string
	}{
		{"a firewall refuses the kernel's choice", []error{refused}, ownAddress},
		{"the source is remembered", nil, ownAddress},
		{"the peer has stopped", []error{refused}, ""},
		{"the peer is cut off", []error{dropped, dropped}, ""},
		{"the peer is back", nil, ownAddress},
		{"the host has lost the address", []error{lost, lost, lost}, kernelPick}, // package net tries three times
		{"the peer has stopped again", []error{refused}, ""},
		{"the kernel's choice is remembered", nil, kernelPick},
		{"a firewall drops it", []error{dropped}, ownAddress},
	} {
		failures = step.failures
		source := ""
		if conn, err := d.dial(testContext(t), listener.Addr().String()); err == nil {
			source = localIP(conn).String()
			must(t, conn.Close())
		}
		if source != step.source {
			t.Errorf("%s: connected from %q, want %q", step.name, source, step.source)
		}
	}
}

// A peer that dies during a handshake looks as if it had rejected the source address. The failover then depends on
// seeing that the peer refuses connections.
func TestSource_AnUnusableAddressDoesNotHideThatThePeerHasStopped(t *testing.T) {
	const behindNAT = "203.0.113.77" // reserved for documentation, and used only as a source that the host lacks
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, listener.Close())
	address := listener.Addr().String()
	d := &directDialer{network: "tcp", routes: NewRoutes([]string{behindNAT}), dialer: &net.Dialer{Timeout: testTimeout}}
	if other, exists := d.otherSource(testContext(t), netip.Addr{}, listener.Addr()); exists {
		t.Errorf("the next source is %v", other)
	}
	d.routes.setSource(address, netip.MustParseAddr(behindNAT))
	if _, err := d.dial(testContext(t), address); err == nil || d.routes.get(address).source.IsValid() {
		t.Errorf("a source that has never connected is still remembered after the error %v", err)
	}
}
