//go:build compat

package placement

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestPriority_BesideAnEtcdFollower(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no priorities")
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Args: quick,
		Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Troupe}})
	leader, etcd, preferred := c.Members[0], c.Members[1], c.Members[2]
	preferred.SetArgs("--leader-priority=10")
	c.Start(t)
	load := c.StartWorkload(t, 1)
	c.MoveLeader(t, etcd)
	c.MoveLeader(t, leader)
	awaitBlocker(t, preferred, preferred, "pause") // the last obstacle, after the links are proven
	load.Check(t)
}
