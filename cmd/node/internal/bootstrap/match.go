package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/peerurl"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/node/internal/peers"
	"troupe/proto"
)

// match pairs the members in v, which is the membership that one peer has reported, with the entries of the initial
// cluster by their peer URLs. It returns the local member's entry in v, whose ID is 0 if there is none. If any member
// on either side has no counterpart, match also returns an error that names all such members.
func (c *Config) match(ctx context.Context, v peers.Response, urls *peerurl.Comparer) (local proto.Member, err error) {
	names, members := c.names(), slices.Clone(v.Members)
	pair := func(equal func(a, b []string) bool) {
		var unpaired []string
		for _, name := range names {
			i := slices.IndexFunc(members, func(m proto.Member) bool { return equal(m.PeerURLs, c.Cluster[name]) })
			if i < 0 {
				unpaired = append(unpaired, name)
				continue
			}
			if name == c.Name {
				local = members[i]
			}
			members = slices.Delete(members, i, i+1)
		}
		names = unpaired
	}
	pair(func(a, b []string) bool { return slices.Equal(sorted(a), sorted(b)) })
	pair(func(a, b []string) bool { return urls.Equal(ctx, a, b) })
	if len(names) == 0 && len(members) == 0 {
		return local, nil
	}
	reason := "member count is unequal"
	if len(names) == len(members) {
		reason = "PeerURLs: no match found for existing member"
	}
	return local, fmt.Errorf("error validating peerURLs of cluster %s, as reported by %s: %s: %s%s",
		v.Cluster, v.URL, reason, c.describeDifference(names, members), urls.ErrorSuffix())
}

// describeDifference returns the text of an error about a mismatch. names are the members that only --initial-cluster
// has, and members are those that only the running cluster has.
func (c *Config) describeDifference(names []string, members []proto.Member) string {
	var parts []string
	for _, name := range names {
		urls := strings.Join(c.Cluster[name], ",")
		advice := "remove it from --initial-cluster"
		if name == c.Name {
			advice = fmt.Sprintf("run `troupectl member add %s --learner --peer-urls=%s` first, and "+
				"`troupectl member promote ID` once it runs", shellword.Quote(name), shellword.Quote(urls))
		}
		parts = append(parts, fmt.Sprintf("%s=%s is not a member of the cluster (%s)", name, urls, advice))
	}
	for _, m := range members {
		parts = append(parts, fmt.Sprintf("member %s at %s is missing from --initial-cluster", m.ID,
			strings.Join(m.PeerURLs, ",")))
	}
	return strings.Join(parts, "; ")
}
