//go:build compat

package upgrade

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// Each of three programs hands over to each other one, and then stops, dies and freezes as the leader.
func TestLeadership_PassesBetweenThisTreeTheLastReleaseAndEtcd(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	c := clustertest.Start(t, clustertest.Options{SoundFiles: true,
		Kinds: []harness.Kind{harness.Troupe, harness.LastRelease, harness.Etcd}})
	load := c.StartWorkload(t, 1)
	for _, leader := range c.Members {
		others := c.Others(leader)
		for _, next := range others {
			c.MoveLeader(t, leader)
			c.MoveLeader(t, next)
			load.Progress(t, 5)
		}
		for _, failure := range []struct{ begin, end func(testing.TB) }{
			{leader.Terminate, leader.Start},
			{leader.Kill, leader.Start},
			{leader.Freeze, func(testing.TB) { leader.Thaw() }},
		} {
			c.MoveLeader(t, leader)
			failure.begin(t)
			clustertest.LeaderAmong(t, others...)
			load.Progress(t, 5, others...)
			failure.end(t)
			load.Progress(t, 5)
		}
	}
	load.Check(t)
	c.Converge(t)
}
