package snapshotfile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"troupe/cmd/internal/peerurl"
	"troupe/proto"
	"troupe/proto/urltext"
	"troupe/raftactor"
	"troupe/storeactor"
)

// members returns the new cluster and this member's identity in it. The IDs are hashes of the URLs as etcd's parser
// normalizes them.
func (o *RestoreOptions) members(ctx context.Context) (members []proto.Member, self raftactor.LogMeta, err error) {
	if len(o.Members) > 0 {
		return o.Members, o.Self, nil
	}
	cluster, err := types.NewURLsMap(urltext.Plain(o.InitialCluster))
	if err != nil {
		return nil, self, fmt.Errorf("--initial-cluster=%q is not a list of NAME=http://HOST:PORT or "+
			"NAME=https://HOST:PORT: %w", o.InitialCluster, err)
	}
	own, ok := cluster[o.Name]
	if !ok {
		return nil, self, fmt.Errorf("--name=%q is not in --initial-cluster=%q", o.Name, o.InitialCluster)
	}
	if urls := cluster.URLs(); len(slices.Compact(slices.Clone(urls))) != len(urls) {
		return nil, self, fmt.Errorf("--initial-cluster=%q has a duplicate URL", o.InitialCluster)
	}
	advertised, err := types.NewURLs(strings.Split(urltext.Plain(o.PeerURLs), ","))
	if err != nil {
		return nil, self, fmt.Errorf("--initial-advertise-peer-urls needs http://HOST:PORT or https://HOST:PORT: %w", err)
	}
	comparer, a, b := peerurl.NewComparer(net.DefaultResolver), own.StringSlice(), advertised.StringSlice()
	if !comparer.ContainsAll(ctx, a, b) || !comparer.ContainsAll(ctx, b, a) {
		return nil, self, fmt.Errorf("--initial-advertise-peer-urls=%s differs from %s=%s in --initial-cluster",
			advertised, o.Name, own)
	}
	for _, name := range slices.Sorted(maps.Keys(cluster)) {
		urls := cluster[name].StringSlice()
		members = append(members, proto.Member{ID: raftactor.NewMemberID(urls, o.Token), Name: name, PeerURLs: urls})
	}
	self.Member, self.Cluster = raftactor.NewMemberID(own.StringSlice(), o.Token), raftactor.NewClusterID(members)
	return members, self, nil
}

// settleVoters accepts the list from a configuration file only if it has the names and URLs of the database's voters.
// The list may also have the database's learners. It removes those from InitialCluster, since they would become voters.
//
// Unless it was updated, each member's file has the list of its own first start. So if m1 has grown to three members,
// its file lists m1 alone, and that of m2 lists two. Restored with those lists, they would form different clusters. A
// backup from before the growth fits the file of m1, so the refusal on m2 must speak of m1 too.
func (o *RestoreOptions) settleVoters(db storeactor.DatabaseInfo, listed []proto.Member) error {
	if !o.ClusterFromFile {
		return nil
	}
	const askForAll = "pass --initial-cluster with all members of the new cluster, the same on every host\n" +
		"  if another host has accepted its file, restore that again with this flag, or it forms a second cluster"
	listed = slices.Clone(listed)
	for i, m := range listed {
		listed[i].IsLearner = hasLearnerAt(db.Membership.Members, m.PeerURLs)
		if listed[i].IsLearner && m.Name == o.Name {
			return fmt.Errorf("%s is a learner in the backup, so restore only the voters, and then add %[1]s again\n"+
				"  to restore it as a voter instead, "+askForAll, o.Name)
		}
	}
	voters := votersList(db.Membership.Members)
	if voters != votersList(listed) {
		return fmt.Errorf("the configuration file lists the members %s, but the backup's voters are %s\n  "+askForAll,
			o.InitialCluster, cmp.Or(voters, "unknown"))
	}
	o.InitialCluster = voters
	return nil
}

// hasLearnerAt compares URLs, because a learner that has never started has no name.
func hasLearnerAt(members []proto.Member, peerURLs []string) bool {
	sorted := func(urls []string) []string { return slices.Sorted(slices.Values(urltext.PlainAll(urls))) }
	return slices.ContainsFunc(members, func(m proto.Member) bool {
		return m.IsLearner && slices.Equal(sorted(m.PeerURLs), sorted(peerURLs))
	})
}

// votersList spells the voters as a sorted --initial-cluster.
func votersList(members []proto.Member) string {
	var entries []string
	for _, m := range members {
		if m.IsLearner {
			continue
		}
		for _, url := range urltext.PlainAll(m.PeerURLs) {
			entries = append(entries, cmp.Or(m.Name, "NAME")+"="+url) // a member that has never started has no name
		}
	}
	slices.Sort(entries)
	return strings.Join(entries, ",")
}
