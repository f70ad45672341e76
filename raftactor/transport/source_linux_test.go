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
	var refusals int // of the firewall, which refuses the next attempts
	firewall := func(string, string, syscall.RawConn) error {
		if refusals == 0 {
			return nil
		}
		refusals--
		return syscall.ECONNREFUSED
	}
	d := &directDialer{network: "tcp", routes: NewRoutes([]string{ownAddress}),
		dialer: &net.Dialer{Timeout: testTimeout, Control: firewall}}
	for i, step := range []struct {
		refusals int
		source   string
	}{{0, kernelPick}, {1, ownAddress}, {0, ownAddress}, {2, ""}, {0, ownAddress}, {1, kernelPick}, {0, kernelPick}} {
		refusals = step.refusals
		source := ""
		if conn, err := d.dial(testContext(t), listener.Addr().String()); err == nil {
			source, _, _ = strings.Cut(conn.LocalAddr().String(), ":")
			must(t, conn.Close())
		}
		if source != step.source {
			t.Errorf("step %d: connected from %q, want %q", i, source, step.source)
		}
	}
}
