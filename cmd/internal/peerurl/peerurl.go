// Package peerurl compares peer URLs. Two URLs with different hosts, such as a DNS name and its IP address, may name
// the same endpoint.
package peerurl

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"troupe/proto/urltext"
)

// LookupTimeout limits one DNS lookup. The system resolver waits 5 s for a name server, and this limit gives the
// resolver time to try the next server.
const LookupTimeout = 15 * time.Second

// Resolver looks up DNS records. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// Comparer compares peer URLs. It caches the result of each DNS lookup, even a failure, so use a new Comparer for each
// attempt. It looks a host up only if comparing the URLs as text is not enough, because a pod's name often does not
// resolve until the pod is ready.
type Comparer struct {
	resolver  Resolver
	addresses map[string][]netip.Addr
	// LookupErr is the error of the last DNS lookup that failed, or nil.
	LookupErr error
}

// NewComparer returns a Comparer that has looked nothing up yet.
func NewComparer(r Resolver) *Comparer {
	return &Comparer{resolver: r, addresses: map[string][]netip.Addr{
		"localhost": {netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()},
	}}
}

// Equal reports whether two lists name the same endpoints, in any order.
func (u *Comparer) Equal(ctx context.Context, a, b []string) bool {
	return len(a) == len(b) && u.ContainsAll(ctx, a, b) && u.ContainsAll(ctx, b, a)
}

// ContainsAll reports whether list names every endpoint in wanted.
func (u *Comparer) ContainsAll(ctx context.Context, list, wanted []string) bool {
	for _, w := range wanted {
		same := func(s string) bool { return u.sameEndpoint(ctx, s, w) }
		if !slices.Contains(list, w) && !slices.ContainsFunc(list, same) {
			return false
		}
	}
	return true
}

// sameEndpoint reports whether two TCP URLs have the same scheme and port, and hosts that share an address.
func (u *Comparer) sameEndpoint(ctx context.Context, a, b string) bool {
	x, errX := urltext.Parse(a)
	y, errY := urltext.Parse(b)
	if errX != nil || errY != nil || x.Scheme != y.Scheme || x.Port() != y.Port() || x.Port() == "" {
		return false
	}
	if x.Hostname() == y.Hostname() {
		return true
	}
	return slices.ContainsFunc(u.lookup(ctx, x.Hostname()), func(ip netip.Addr) bool {
		return slices.Contains(u.lookup(ctx, y.Hostname()), ip)
	})
}

func (u *Comparer) lookup(ctx context.Context, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}
	}
	if ips, ok := u.addresses[host]; ok {
		return ips
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	ips, err := u.resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		u.LookupErr = err
	}
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	u.addresses[host] = ips
	return ips
}

// ErrorSuffix returns a text to append to an error about URLs that do not match. The text describes the last failed DNS
// lookup, which may explain the mismatch. It is "" if no lookup has failed.
func (u *Comparer) ErrorSuffix() string {
	if u.LookupErr == nil {
		return ""
	}
	return fmt.Sprintf(" (last resolver error: %v)", u.LookupErr)
}
