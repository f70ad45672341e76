package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/proto/etcdversion"
)

// checkVersions returns an error unless at least one peer reports a cluster version, and the local member supports
// every reported cluster version. The member supports cluster versions of its own major version, up to its own minor
// version. While a downgrade is enabled, it also supports the next minor version. checkVersions also fails if a peer
// runs an etcd older than 3.5. final is true if a retry cannot help.
func (c *Config) checkVersions(ctx context.Context, cluster proto.ClusterID, views []peers.Response) (
	final bool, err error) {
	var urls []string
	for _, v := range views {
		if v.Cluster == cluster {
			urls = append(urls, v.URL)
		}
	}
	local := etcdversion.Of(c.Version)
	versions := askAll(ctx, urls, c.RequestTimeout, c.Peers.Version)
	decided := false
	for _, v := range versions {
		if err := etcdversion.CheckPeer(v.Server); err != nil {
			return true, err
		}
		running, ok := etcdversion.Parse(v.Cluster)
		if !ok {
			continue // the peer reports "not_decided"
		}
		decided = true
		if running.Major == local.Major && !local.Less(running) {
			continue
		}
		final = true
		if running.Previous() == local {
			// Ask whether a downgrade is enabled only if the cluster is one minor version ahead of this member, because a peer
			// needs a quorum to respond. If this member was just added as the second voter, the cluster has no quorum until the
			// member starts.
			enabled := askAll(ctx, urls, c.RequestTimeout, c.Peers.DowngradeEnabled)
			if slices.Contains(enabled, true) {
				continue
			}
			final = len(enabled) > 0
		}
		return final, fmt.Errorf("incompatible with current running cluster: the cluster version is %s, and this member "+
			"supports %d.0 to %d.%d", v.Cluster, local.Major, local.Major, local.Minor)
	}
	if !decided {
		return false, errors.New("incompatible with current running cluster: no peer reports a cluster version; " +
			"check that the cluster has a leader")
	}
	return false, nil
}
