//go:build slow

package membership

import (
	"context"
	"errors"
	"flag"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var rounds = flag.Int("rounds", 2, "how often the replacement test replaces a member")

func TestGrowWithVoters(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	load := c.StartWorkload(t, 1)
	for range 2 {
		load.Progress(t, 5)
		c.Add(t, harness.Troupe)
	}
	load.Check(t)
	wantHealthy(t, c)
}

func TestGrowWithLearners(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 1, noStrictCheck)
	load := c.StartWorkload(t, 2)
	for range 2 {
		load.Progress(t, 5)
		c.Promote(t, c.AddLearner(t, harness.Troupe))
	}
	load.Check(t)
	c.Members[0].Kill(t) // the former learners form a quorum
	wantHealthy(t, c)
}

func TestPromoteThroughAFollower(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c, leader, follower := startStable(t, noStrictCheck)
	learner := c.NewMember(t, harness.Troupe)
	c.Announce(t, learner, true)
	promote := func(id uint64) error {
		_, err := follower.API.MemberPromote(callContext(t), &pb.MemberPromoteRequest{ID: id})
		return err
	}
	wantError(t, promote(learner.ID), rpctypes.ErrGRPCLearnerNotReady)
	wantError(t, promote(leader.ID), rpctypes.ErrGRPCMemberNotLearner)
	wantError(t, promote(1), rpctypes.ErrGRPCMemberNotFound)
	learner.Start(t)
	clustertest.Retry(t, "promote", func(context.Context) error { return promote(learner.ID) })
	wantHealthy(t, c)
}

// etcd-io/etcd#21640.
func TestAddWhileAMemberIsDown(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd refuses the learner")
	t.Parallel()
	c, leader, follower := startStable(t)
	follower.Kill(t)
	learner := c.AddLearner(t, harness.Troupe)

	// A fourth voter would need three for a quorum, and two are up.
	voter := c.NewMember(t, harness.Troupe)
	_, err := leader.API.MemberAdd(callContext(t), &pb.MemberAddRequest{PeerURLs: []string{voter.PeerURL}})
	wantError(t, err, rpctypes.ErrGRPCUnhealthy)

	// A fifth also needs three, and now three are up.
	c.Promote(t, learner)
	c.Announce(t, voter, false)
	voter.Start(t)
	follower.Start(t)
	wantHealthy(t, c)
}

// etcd-io/etcd#21610 and #21178.
func TestReplaceAMemberRepeatedlyUnderLoad(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 3, noStrictCheck, "--snapshot-count=10", "--snapshot-catchup-entries=5")
	load := c.StartWorkload(t, 3)
	c.AdvanceLog(t, 300)
	for range *rounds {
		m := c.Members[0]
		replace(t, c, m)
		m.WaitSnapshots(t, 1)
		load.Progress(t, 5)
	}
	load.Check(t)
	wantHealthy(t, c)
}

// apecloud/kubeblocks#10873.
func TestStartBeforeTheAdditionWithALaggingPeer(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd asks one peer, once")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true, Args: []string{noStrictCheck}})
	c.Isolate(c.Members[0]) // it still answers the new member, with the old member list
	m := c.NewMember(t, harness.Troupe)
	m.SetArgs("--initial-cluster-state=existing", "--initial-cluster", c.InitialCluster()+","+m.Name+"="+m.PeerURL)
	m.Launch(t)
	waitLog(t, m, "member count is unequal")
	m.Terminate(t)
	m.Launch(t)
	waitLog(t, m, "troupectl member add "+m.Name)
	c.Announce(t, m, false)
	m.WaitReady(t)
	c.Heal()
	clustertest.Retry(t, "a repeated addition is refused", func(ctx context.Context) error {
		_, err := m.API.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.PeerURL}})
		if errors.Is(err, rpctypes.ErrGRPCPeerURLExist) {
			return nil
		}
		return errors.Join(errors.New("want: peer URLs already exist"), err)
	})
	wantHealthy(t, c)
}

func TestMemberOfAForeignClusterIsKeptOut(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{})
	foreign := c.Members[2]
	foreign.SetArgs("--initial-cluster-token=other")
	for _, m := range c.Members {
		m.Launch(t)
	}
	for _, m := range c.Others(foreign) {
		m.WaitReady(t)
	}
	for _, m := range c.Members {
		waitLog(t, m, "cluster ID mismatch")
	}
	c.AdvanceLog(t, 1)
	if foreign.Log().Contains(harness.ReadyMessage) {
		t.Fatal("the foreign member serves clients")
	}

	foreign.Kill(t)
	removeAll(t, foreign.Dir)
	foreign.SetArgs()
	foreign.Start(t)
	wantHealthy(t, c)
}
