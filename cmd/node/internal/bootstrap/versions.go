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

// checkVersions requires that at least one peer reports a cluster version, and that the local member supports every
// reported one: up to its own minor version, or the next one during a downgrade.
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
			continue // "not_decided"
		}
		decided = true
		if running.Major == local.Major && !local.Less(running) {
			continue
		}
		final = true
		if running.Previous() == local {
			// Asked only when it matters: the answer needs a quorum, which adding a second voter has just taken away.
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
