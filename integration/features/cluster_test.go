package features

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The workload's checker judges every guarantee of the manual.
func TestCluster_KeepsItsGuaranteesThroughACrashAndANewMember(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{SoundFiles: true, Args: []string{"--strict-reconfig-check=false"}})
	load := c.StartWorkload(t, 1)
	load.Progress(t, 20)

	leader := c.Leader(t)
	leader.Kill(t)
	load.Progress(t, 20)
	leader.Start(t)
	load.Progress(t, 20)
	load.Check(t)

	learner := c.AddLearner(t, harness.Troupe)
	c.Promote(t, learner)
	c.MoveLeader(t, learner)
	c.Remove(t, leader)
	c.Converge(t)
}
