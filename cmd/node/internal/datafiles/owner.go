package datafiles

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"troupe/cmd/internal/peerurl"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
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
		"one of them with --force-new-cluster, as in docs/recovery.md", config.DataDir(cfg),
		owner.Name, strings.Join(owner.PeerURLs, ","), cfg.Name, strings.Join(own, ","), owner.ID)
}

// StillAtItsAddress overrules a failure of CheckOwner: it reports whether the stored peer URL of the data's member
// leads to this process, whatever the flags call it. No other process can then be reached as that member.
func (f *Files) StillAtItsAddress(ctx context.Context, cfg *config.Config, resolver peerurl.Resolver) bool {
	var own []string
	for _, u := range slices.Concat(cfg.ListenPeerURLs, cfg.AdvertisePeerURLs) {
		own = append(own, "http://"+u.Host)
		if net.ParseIP(u.Hostname()).IsUnspecified() {
			own = append(own, localURLs(u.Port())...)
		}
	}
	comparer := peerurl.NewComparer(resolver)
	return slices.ContainsFunc(f.Restored.Membership.Member(f.Meta.Member).PeerURLs, func(stored string) bool {
		u, err := url.Parse(stored)
		return err == nil && comparer.ContainsAll(ctx, own, []string{"http://" + u.Host})
	})
}

// localURLs returns a URL for each address of this machine.
func localURLs(port string) (urls []string) {
	addresses, _ := net.InterfaceAddrs() // without them, the other URLs decide
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok {
			urls = append(urls, "http://"+net.JoinHostPort(network.IP.String(), port))
		}
	}
	return urls
}

// shareAddress ignores the scheme, which changes when TLS is turned on.
func shareAddress(a, b []string) bool {
	address := func(url string) string { return url[strings.Index(url, ":")+1:] }
	return slices.ContainsFunc(a, func(url string) bool {
		return slices.ContainsFunc(b, func(other string) bool { return address(url) == address(other) })
	})
}
