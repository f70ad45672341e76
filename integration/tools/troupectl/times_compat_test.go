//go:build compat

package troupectl

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestHistory_AFollowerAndALearnerOfEtcdKnowTheTimes(t *testing.T) {
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Etcd, harness.Troupe, harness.Etcd},
		Args: []string{"--strict-reconfig-check=false"}})
	leader, follower := cluster.Members[0], cluster.Members[1]
	learner := cluster.NewMember(t, harness.Troupe)
	cluster.Announce(t, learner, true)
	learner.SetArgs("--learner-role=read-only")
	learner.Start(t)
	cluster.MoveLeader(t, leader)
	for _, m := range []*clustertest.Member{follower, learner} {
		troupectl(t, m.URL).putUntilExact(t, leader)
	}
}
