package datafiles

import (
	"fmt"
	"slices"
	"strings"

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
		"quorum. If that member has really moved here, start it once with --initial-cluster-state=existing, and run "+
		"`troupectl member update %s --peer-urls=%[5]s`", config.DataDir(cfg),
		owner.Name, strings.Join(owner.PeerURLs, ","), cfg.Name, strings.Join(own, ","), owner.ID)
}

// shareAddress ignores the scheme, which changes when TLS is turned on.
func shareAddress(a, b []string) bool {
	address := func(url string) string { return url[strings.Index(url, ":")+1:] }
	return slices.ContainsFunc(a, func(url string) bool {
		return slices.ContainsFunc(b, func(other string) bool { return address(url) == address(other) })
	})
}
