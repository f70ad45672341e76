package snapshotfile

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"troupe/cmd/internal/peerurl"
	"troupe/proto"
	"troupe/raftactor"
)

// members returns the new cluster and this member's identity in it. The IDs are hashes of the URLs as etcd's parser
// normalizes them.
func (o *RestoreOptions) members(ctx context.Context) (members []proto.Member, self raftactor.LogMeta, err error) {
	if len(o.Members) > 0 {
		return o.Members, o.Self, nil
	}
	cluster, err := types.NewURLsMap(o.InitialCluster)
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
	advertised, err := types.NewURLs(strings.Split(o.PeerURLs, ","))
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
