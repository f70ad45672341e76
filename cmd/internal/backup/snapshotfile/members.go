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

// members returns the members of the new cluster, and the member ID and cluster ID of the member being restored. Unless
// o.Members is set, the IDs are computed by hashing the token and the peer URLs, in the form to which etcd's parser
// normalizes the URLs.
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

// settleVoters checks a member list that came from a configuration file against the membership in the database. The
// list must have exactly the names and URLs of the database's voters. It may also contain the database's learners.
// settleVoters removes those from o.InitialCluster, because a restore would make them voters. It returns an error if
// the member to restore is itself such a learner.
//
// The check is needed because each member's file keeps the list from that member's first start, unless someone updates
// it. Suppose m1 started alone, and m2 and m3 were added later. The file of m1 then lists only m1, and the file of m2
// lists m1 and m2. Restored with those lists, m1 and m2 would form different clusters.
//
// A backup taken before m2 was added matches the file of m1, so the check passes on m1 and fails on m2. The error on m2
// therefore tells the operator to repeat the restore on any host where the check has passed.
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

// hasLearnerAt reports whether members contains a learner with exactly these peer URLs. It compares URLs instead of
// names, because a learner that has never started has no name.
func hasLearnerAt(members []proto.Member, peerURLs []string) bool {
	sorted := func(urls []string) []string { return slices.Sorted(slices.Values(urltext.PlainAll(urls))) }
	return slices.ContainsFunc(members, func(m proto.Member) bool {
		return m.IsLearner && slices.Equal(sorted(m.PeerURLs), sorted(peerURLs))
	})
}

// votersList formats the voters among members as a sorted value for --initial-cluster.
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
