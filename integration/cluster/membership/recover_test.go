//go:build slow

package membership

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestForceNewClusterAndRegrow(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 3, noStrictCheck)
	c.AdvanceLog(t, 20)
	want, survivor := c.Converge(t), c.Members[0]
	for _, m := range c.Others(survivor) {
		m.Kill(t)
	}
	survivor.Terminate(t)
	c.Members = c.Members[:1]
	// The database then misses the new members, which only the WAL has.
	survivor.SetArgs("--force-new-cluster", "--backend-batch-interval=1h")
	survivor.Start(t)
	c.Add(t, harness.Troupe)
	c.Promote(t, c.AddLearner(t, harness.Troupe))
	survivor.Kill(t)
	if !harness.EtcdStandsIn() { // which would split the cluster
		survivor.Launch(t)
		wantExit(t, survivor, 1, "--force-new-cluster has been used on these files before")
	}
	survivor.SetArgs()
	survivor.Start(t)
	if got := c.Converge(t); got != want {
		t.Errorf("the data is %+v, want %+v", got, want)
	}
	wantHealthy(t, c)
}

func TestForceNewClusterBesideAQuorumIsRefused(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd removes the others")
	t.Parallel()
	c := start(t, 3)
	m := c.Members[0]
	c.Converge(t)
	m.Terminate(t)
	copied := filepath.Join(t.TempDir(), "copy")
	harness.CopyDir(t, m.Dir, copied)
	c.AdvanceLog(t, 5)
	m.SetArgs("--force-new-cluster")
	m.Launch(t)
	wantExit(t, m, 1, "--force-new-cluster would remove the other members")

	harness.Start(t, harness.Options{Dir: copied, Args: []string{"--force-new-cluster"}}) // at another address
	m.SetArgs()
	m.Start(t)
	wantHealthy(t, c)
}

// etcd-io/etcd#13509.
func TestAnOlderCopyOfTheDataIsRefused(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd panics")
	t.Parallel()
	// Only the leader that received the acknowledgements can notice.
	c, leader, m := startStable(t, noStrictCheck)
	old := filepath.Join(t.TempDir(), "old")
	m.Terminate(t)
	harness.CopyDir(t, m.Dir, old)
	m.Start(t)
	third := c.Others(leader, m)[0]
	third.Freeze(t) // commits now prove that the leader has m's acknowledgements
	c.AdvanceLog(t, 20)
	third.Thaw()
	m.Kill(t)
	for range 2 {
		removeAll(t, m.Dir)
		harness.CopyDir(t, old, m.Dir)
		m.Launch(t)
		wantExit(t, m, 1, "older than what this member acknowledged", "member remove", "--force-new-cluster")
		wantHealthy(t, c)
	}
	replace(t, c, m)
	wantHealthy(t, c)
}

// bitnami/charts#36480.
func TestAMemberWithoutItsWALIsRefused(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd panics")
	t.Parallel()
	c, leader, m := startStable(t, noStrictCheck)
	c.Converge(t)
	term := leader.Status(t).RaftTerm
	m.Terminate(t)
	for _, loss := range []struct{ dir, reason string }{
		{filepath.Join(m.Dir, "member", "wal"), "is missing or empty"},
		{m.Dir, fmt.Sprintf("member %x has already been bootstrapped", m.ID)},
	} {
		removeAll(t, loss.dir)
		for _, state := range []string{"new", "existing"} {
			m.SetArgs("--initial-cluster-state", state)
			m.Launch(t)
			wantExit(t, m, 1, loss.reason, "troupectl member remove", "troupectl member add", "--learner")
		}
	}
	if got := leader.Status(t).RaftTerm; got != term {
		t.Errorf("the term went from %d to %d", term, got)
	}
	replace(t, c, m)
	wantHealthy(t, c)
}

// Cardano's Hydra runs clusters of two, and starts a party that has lost its files with "existing".
func TestOneOfTwoVotersReturnsByTheAdviceOfItsRefusal(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd takes it back")
	t.Parallel()
	c := start(t, 2, noStrictCheck)
	c.AdvanceLog(t, 5)
	want, survivor, m := c.Converge(t), c.Members[0], c.Members[1]
	m.Kill(t)
	for _, dir := range []string{filepath.Join(m.Dir, "member", "wal"), m.Dir} {
		removeAll(t, dir)
		m.SetArgs("--initial-cluster-state", "existing")
		m.Launch(t)
		wantExit(t, m, 1, "as in a cluster of two", "restart one of them once with --force-new-cluster")
	}
	survivor.Terminate(t)
	c.Members = c.Members[:1]
	survivor.SetArgs("--force-new-cluster")
	survivor.Start(t)
	c.Announce(t, m, true)
	m.Start(t)
	c.Promote(t, m)
	if got := c.Converge(t); got != want {
		t.Errorf("the data is %+v, want %+v", got, want)
	}
	wantHealthy(t, c)
}

func TestAnInitialMemberWithoutItsVolumeMergesNoTimelines(t *testing.T) {
	harness.TroupeOnly(t, "etcd merges them")
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{})
	c.AdvanceLog(t, 5)
	want, initialMember := c.Converge(t), c.Members[0]
	for _, m := range c.Members {
		m.Kill(t)
	}
	volume := filepath.Join(t.TempDir(), "volume")
	harness.CopyDir(t, initialMember.Dir, volume)
	removeAll(t, initialMember.Dir)
	initialMember.Start(t)
	harness.Serves(t, initialMember.Server)
	initialMember.ExpectWithdrawal(t)
	for _, m := range c.Others(initialMember) {
		m.Launch(t)
	}
	wantExit(t, initialMember, 78, "a leader that it does not know", "volume", "restore")

	removeAll(t, initialMember.Dir)
	harness.CopyDir(t, volume, initialMember.Dir)
	initialMember.Launch(t)
	for _, m := range c.Members {
		m.WaitReady(t)
	}
	if got := c.Converge(t); got != want {
		t.Errorf("the data is %+v, want %+v", got, want)
	}
}

// The cluster is founded again from the same flags, and grows with other members. The founder's old volume lists none.
func TestAnInitialMembersOldVolumeFollowsNoLeaderOfALaterBootstrap(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd appends to it")
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{})
	c.AdvanceLog(t, 5)
	c.Converge(t)
	initialMember := c.Members[0]
	for _, m := range c.Members {
		m.Kill(t)
	}
	volume := filepath.Join(t.TempDir(), "volume")
	harness.CopyDir(t, initialMember.Dir, volume)
	removeAll(t, initialMember.Dir)
	c.Members = c.Members[:1]
	initialMember.Start(t)
	clustertest.Retry(t, "put", func(ctx context.Context) error {
		_, err := initialMember.API.Put(ctx, &pb.PutRequest{Key: []byte("second founding")})
		return err
	})
	c.Add(t, harness.Troupe)
	c.Add(t, harness.Troupe)
	c.Converge(t)

	initialMember.Kill(t)
	removeAll(t, initialMember.Dir)
	harness.CopyDir(t, volume, initialMember.Dir)
	initialMember.Launch(t)
	harness.Eventually(t, clustertest.Timeout, "the founder shuts the leader out", func() error {
		if !initialMember.Log().Contains("a peer holds other data") {
			return errors.New("it has not said so")
		}
		return nil
	})
	initialMember.Kill(t)
	c.Members = c.Members[1:]
	c.AdvanceLog(t, 1)
}

func TestAForcedMemberOutlivesTheOldLeader(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 3, noStrictCheck)
	survivor := c.Members[0]
	old := c.Others(survivor)
	survivor.Terminate(t)
	leader := clustertest.LeaderAmong(t, old...)
	for _, m := range old {
		m.ExpectWithdrawal(t)
		m.Freeze(t) // or the flag is refused
	}
	survivor.SetArgs("--force-new-cluster")
	survivor.Start(t)
	for _, m := range old {
		m.Thaw()
	}
	wantExit(t, leader, 0, "permanently removed") // so it has reached the survivor
	harness.Serves(t, survivor.Server)
}

func TestARestoredInitialMemberExitsOnlyBesideTheOldQuorum(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd follows the old leader")
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{})
	c.AdvanceLog(t, 5)
	c.Converge(t)
	initialMember := c.Members[0]
	troupectl := func(args ...string) {
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("%q: %+v", args, out)
		}
	}
	backup := filepath.Join(t.TempDir(), "backup.db")
	troupectl("snapshot", "save", backup, "--endpoints", initialMember.URL, "--dial-timeout=1m")
	initialMember.Kill(t)
	removeAll(t, initialMember.Dir)
	troupectl("snapshot", "restore", backup, "--data-dir", initialMember.Dir, "--name", initialMember.Name,
		"--initial-advertise-peer-urls", initialMember.PeerURL, "--initial-cluster",
		initialMember.Name+"="+initialMember.PeerURL,
		"--bump-revision=0") // which keeps the founder's IDs
	initialMember.Launch(t)
	wantExit(t, initialMember, 78, "a leader that it does not know")

	leader := c.Leader(t)
	leader.Kill(t)
	initialMember.Start(t)
	waitLog(t, initialMember, "added new remote peer") // the last old member asks for its vote
	harness.Serves(t, initialMember.Server)
}
