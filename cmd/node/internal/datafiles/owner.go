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

// CheckOwner returns an error if the data belongs to a different member than the flags describe. For example, m2 may
// have been started on a clone of m1's volume. Both processes could then vote with m1's ID.
//
// A member that was only renamed passes, because it still has one of its stored peer URLs. A member that has only moved
// to new URLs passes if it has kept its name, and one of two conditions holds. Either it is the only member, both in
// the database and in --initial-cluster, or --initial-cluster still lists a stored member under its stored name and
// URL. The check is skipped with --force-new-cluster, and if the database does not list the member that the WAL belongs
// to.
func (f *Files) CheckOwner(cfg *config.Config) error {
	members, owner := f.Restored.Membership.Members, f.Restored.Membership.Member(f.Meta.Member)
	own := config.URLStrings(cfg.AdvertisePeerURLs)
	if owner == nil || cfg.ForceNewCluster || shareAddress(owner.PeerURLs, own) {
		return nil
	}
	// The error is ignored, because a member that has data may start with any value in --initial-cluster.
	listed, _ := config.ParseCluster(cfg.InitialCluster)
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

// StillAtItsAddress reports whether a stored peer URL of the member that owns the data leads to this process, even
// though the flags spell the address differently. If so, a failure of CheckOwner can be ignored, because peers cannot
// reach any other process as that member. An error means that the result is unknown, for example after a failed DNS
// lookup, and the caller should try again later.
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

// hostLookups resolves host names, and caches the results. Its field unknown collects the errors that make a result
// inconclusive. A name that does not exist is not such an error.
type hostLookups struct {
	resolver peerurl.Resolver
	found    map[string][]netip.Addr
	unknown  error
}

// leadsTo reports whether a connection to the URL stored is known to arrive at own, which is one of this process's
// URLs.
func (h *hostLookups) leadsTo(ctx context.Context, stored, own *url.URL) bool {
	switch {
	case stored.Host == own.Host:
		return true
	case stored.Port() != own.Port() || own.Port() == "":
		return false
	}
	return slices.ContainsFunc(h.lookUp(ctx, stored.Hostname()), func(ip netip.Addr) bool {
		if own.Hostname() != "" && !net.ParseIP(own.Hostname()).IsUnspecified() {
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

// isLocal reports whether ip is an address of this machine. It connects a UDP socket to ip, which sends no packet, and
// checks whether the kernel uses ip as the source address too.
//
// The two obvious methods do not work. Listing the interface addresses needs AF_NETLINK, which the systemd unit
// forbids. Binding to ip proves nothing, because with the sysctl ip_nonlocal_bind any address can be bound.
func isLocal(ip netip.Addr) (bool, error) {
	const anyPort = 9
	// For IPv6 the source address stays unset. The kernel chooses a local destination as the source by itself, and it
	// would accept an explicit source that belongs to another machine.
	var from *net.UDPAddr
	if ip.Is4() {
		// For IPv4 the kernel would choose a primary address as the source. So ip is given explicitly, and the kernel rejects
		// it unless it is local.
		from = net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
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

// foreignAddressErrors are the errors with which kernels reject an address that does not belong to the machine.
var foreignAddressErrors = []syscall.Errno{
	syscall.EADDRNOTAVAIL, syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.EINVAL, syscall.EAFNOSUPPORT,
}

// shareAddress reports whether two lists of URLs have an address in common. It ignores the scheme, which changes when
// TLS is turned on.
func shareAddress(a, b []string) bool {
	address := func(url string) string { return urltext.Plain(url[strings.Index(url, ":")+1:]) }
	return slices.ContainsFunc(a, func(url string) bool {
		return slices.ContainsFunc(b, func(other string) bool { return address(url) == address(other) })
	})
}
