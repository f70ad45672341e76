//go:build slow

package membership

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func wantRemoved(t *testing.T, m *clustertest.Member) {
	t.Helper()
	wantExit(t, m, 0, "the member has been permanently removed from the cluster",
		"data-dir used by this member must be removed")
}

func TestRemovedMembersExit(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 5, noStrictCheck)
	load := c.StartWorkload(t, 4)
	// The last step leaves one member.
	for _, role := range []string{"stopped", "follower", "leader", "leader"} {
		t.Logf("remove one of %d: %s", len(c.Members), role)
		load.Progress(t, 5)
		m := c.Leader(t)
		if role != "leader" {
			m = c.Others(m)[0]
		}
		if role == "stopped" {
			m.Kill(t)
		}
		c.Remove(t, m)
		if role != "stopped" {
			wantRemoved(t, m)
		}
		m.Launch(t)
		wantRemoved(t, m)
		wantHealthy(t, c)
	}
	load.Check(t)
}

func TestMoveLeader(t *testing.T) {
	t.Parallel()
	c, leader, follower := startStable(t, noStrictCheck)
	move := func(via *clustertest.Member, to uint64) error {
		_, err := via.API.MoveLeader(callContext(t), &pb.MoveLeaderRequest{TargetID: to})
		return err
	}
	wantError(t, move(follower, follower.ID), rpctypes.ErrGRPCNotLeader)
	wantError(t, move(leader, 1), rpctypes.ErrGRPCBadLeaderTransferee)
	wantError(t, move(leader, c.AddLearner(t, harness.Troupe).ID), rpctypes.ErrGRPCBadLeaderTransferee)
	wantError(t, move(leader, leader.ID), nil)
	wantError(t, move(leader, follower.ID), nil)
	if got := c.Leader(t); got != follower {
		t.Errorf("%s leads, want %s", got, follower)
	}
}

func TestSIGTERMTransfersLeadership(t *testing.T) {
	t.Parallel()
	c, leader, _ := startStable(t)
	load := c.StartWorkload(t, 5)
	load.Progress(t, 5)
	term := leader.Status(t).RaftTerm
	leader.Terminate(t)
	waitLog(t, leader, "leadership transfer finished")
	if got := max(c.Live(t)[0].Status(t).RaftTerm, c.Live(t)[1].Status(t).RaftTerm); got <= term {
		t.Errorf("the term is still %d after the leader has exited", got)
	}
	leader.Start(t)
	load.Check(t)
}
