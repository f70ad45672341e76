package datafiles

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"troupe/cmd/internal/peerurl"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/proto/urltext"
)

// CheckOwner fails if the data is that of another member than the flags describe, as on a cloned or swapped volume. Two
// processes could then vote with one ID. A member that has only been renamed passes, and so does one that has only
// moved: it is alone, or --initial-cluster still lists one of its peers.
func (f *Files) CheckOwner(cfg *config.Config) error {
	members, owner := f.Restored.Membership.Members, f.Restored.Membership.Member(f.Meta.Member)
	own := config.URLStrings(cfg.AdvertisePeerURLs)
	if owner == nil || cfg.ForceNewCluster || shareAddress(owner.PeerURLs, own) {
		return nil
	}
	listed, _ := config.ParseCluster(cfg.InitialCluster) // a member with data may have any value there
	isListed := func(m proto.Member) bool { return shareAddress(m.PeerURLs, listed[m.Name]) }
	if owner.Name == cfg.Name && (len(members) == 1 && len(listed) <= 1 || slices.ContainsFunc(members, isListed)) {
		return nil
	}
	return fmt.Errorf("%s holds the data of member %s at %s, but this is %s at %s. If the volume was cloned or swapped, "+
		"keep it, and start this member on its own volume; an empty one will do only while the other members have a "+
		"quorum. If that member has really moved here, start it once with --initial-cluster-state=existing (and "+
		"--learner-role=auto, if it has --learner-promote-after), and run "+
		"`troupectl member update %s --peer-urls=%[5]s`. That needs a quorum: if all members have moved, continue from "+
		"one of them with --force-new-cluster, as in docs/members.md", config.DataDir(cfg),
		owner.Name, strings.Join(owner.PeerURLs, ","), cfg.Name, strings.Join(own, ","), owner.ID)
}

// StillAtItsAddress overrules a failure of CheckOwner: it reports whether the stored peer URL of the data's member
// leads to this process, whatever the flags call it. No other process can then be reached as that member. An error
// means that this could not be told, so it is worth asking again.
func (f *Files) StillAtItsAddress(ctx context.Context, cfg *config.Config, resolver peerurl.Resolver) (bool, error) {
	hosts := &hostLookups{resolver: resolver, found: map[string][]netip.Addr{}}
	for _, text := range f.Restored.Membership.Member(f.Meta.Member).PeerURLs {
		stored, err := urltext.Parse(text)
		if err != nil {
			continue
		}
		for _, own := range slices.Concat(cfg.ListenPeerURLs, cfg.AdvertisePeerURLs) {
			if hosts.leadsTo(ctx, stored, &own) {
				return true, nil
			}
		}
	}
	return false, hosts.unknown
}

// hostLookups looks each host up once, and collects the failures that leave a question open.
type hostLookups struct {
	resolver peerurl.Resolver
	found    map[string][]netip.Addr
	unknown  error
}

// leadsTo reports whether a connection to the stored URL is known to arrive at the own one.
func (h *hostLookups) leadsTo(ctx context.Context, stored, own *url.URL) bool {
	switch {
	case stored.Host == own.Host:
		return true
	case stored.Port() != own.Port() || own.Port() == "":
		return false
	}
	return slices.ContainsFunc(h.lookUp(ctx, stored.Hostname()), func(ip netip.Addr) bool {
		if !net.ParseIP(own.Hostname()).IsUnspecified() {
			return slices.Contains(h.lookUp(ctx, own.Hostname()), ip)
		}
		local, err := isLocal(ip)
		h.unknown = errors.Join(h.unknown, err)
		return local
	})
}

func (h *hostLookups) lookUp(ctx context.Context, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}
	}
	if host == "localhost" {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	}
	if ips, ok := h.found[host]; ok {
		return ips
	}
	ctx, cancel := context.WithTimeout(ctx, peerurl.LookupTimeout)
	defer cancel()
	ips, err := h.resolver.LookupNetIP(ctx, "ip", host)
	if dns, ok := errors.AsType[*net.DNSError](err); !ok || !dns.IsNotFound {
		h.unknown = errors.Join(h.unknown, err)
	}
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	h.found[host] = ips
	return ips
}

// isLocal reports whether an address is this machine's. Listing the addresses needs AF_NETLINK, which the systemd unit
// forbids, and with ip_nonlocal_bind any address can be bound. So it connects a UDP socket, which sends nothing, and
// sees whether the kernel would send from the address to itself.
func isLocal(ip netip.Addr) (bool, error) {
	const anyPort = 9
	var from *net.UDPAddr // IPv6 prefers the destination as the source, and would accept a foreign one
	if ip.Is4() {
		from = net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)) // IPv4 prefers a primary address, and checks this one
	}
	conn, err := net.DialUDP("udp", from, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, anyPort)))
	switch errno, _ := errors.AsType[syscall.Errno](err); {
	case slices.Contains(foreignAddressErrors, errno):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("find out whether %s is an address of this machine: %w", ip, err)
	}
	source, err := netip.ParseAddrPort(conn.LocalAddr().String())
	return source.Addr().WithZone("") == ip.WithZone(""), errors.Join(err, conn.Close())
}

// foreignAddressErrors are how kernels say that an address is not theirs.
var foreignAddressErrors = []syscall.Errno{
	syscall.EADDRNOTAVAIL, syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.EINVAL, syscall.EAFNOSUPPORT,
}

// shareAddress ignores the scheme, which changes when TLS is turned on.
func shareAddress(a, b []string) bool {
	address := func(url string) string { return urltext.Plain(url[strings.Index(url, ":")+1:]) }
	return slices.ContainsFunc(a, func(url string) bool {
		return slices.ContainsFunc(b, func(other string) bool { return address(url) == address(other) })
	})
}
