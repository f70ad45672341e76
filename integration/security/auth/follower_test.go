//go:build slow

package auth

import (
	"slices"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// Patroni lists members and renews its lease over JSON, as an ordinary user, on any member. A follower forwards lease
// calls to the leader without the user, so it must check them itself.
func TestFollower_ChecksLeaseCallsAndMemberList(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe),
		Args: []string{"--bcrypt-cost=4", "--election-timeout=4000"}})
	leader := cluster.Leader(t)
	follower := populate(t, cluster.Others(leader)[0].Server).enable(t)
	seed(t, follower)
	onLeader := &fixture{Server: leader.Server}
	onLeader.connect(t)
	onLeader.loginAll(t)
	for _, c := range rpcCases {
		if slices.Contains([]string{"Cluster/MemberList", "Lease/LeaseKeepAlive", "Lease/LeaseTimeToLive"}, c.method) {
			route := methods()[c.method].routes[0]
			if got, want := c.run(t, route, follower), c.run(t, route, onLeader); !slices.Equal(got, want) {
				t.Errorf("%s %s:\nfollower: %q\nleader:   %q", route, c.request, got, want)
			}
		}
	}
}
