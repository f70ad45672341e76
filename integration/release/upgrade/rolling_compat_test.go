//go:build compat

package upgrade

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// .ci/full runs this test early, so that the upgrade finds the release in the cache.
func TestLastRelease_Builds(t *testing.T) {
	harness.RequireLastRelease(t)
	harness.LastReleaseCtlPath(t)
}

// The cluster is upgraded under load. Whenever a member is wiped, the other two run the same version. So the leader's
// version is known, whoever leads.
func TestRollingUpgrade_HealsAndBacksUpAcrossVersions(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	_, err := harness.BinaryPath(harness.Troupe) // or it would be built while a member is down
	must(t, err)
	c := &continuous{root: t.TempDir(), program: harness.TroupeCtlPath(t)}
	c.Cluster = clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(3, harness.LastRelease), SoundFiles: true,
		Args: append(autoArgs(c.backupArgs(t)...), "--snapshot-count=20", "--snapshot-catchup-entries=10"),
	})
	m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
	c.awaitSpan(t, 0, 1)
	load := c.StartWorkload(t, 1)
	progress := func(after string) {
		t.Log(after)
		load.Progress(t, 5)
		c.awaitSpan(t, revision(t, c.Leader(t)), 1)
	}
	heal := func(m *clustertest.Member) {
		c.AdvanceLog(t, 120) // so that the member needs a snapshot
		wipeAndHeal(t, c.Cluster, m)
		m.WaitSnapshots(t, 1)
	}
	progress("the release has founded the cluster")

	m1.Swap(t, harness.Troupe)
	progress("m1 is upgraded")
	heal(m1)
	progress("a new member has healed under an old leader")

	m2.Swap(t, harness.Troupe)
	progress("m2 is upgraded")
	heal(m3)
	progress("an old member has healed under a new leader")

	m3.Swap(t, harness.Troupe)
	progress("m3 is upgraded")
	heal(m2)
	progress("the last founder has healed in the upgraded cluster")
	load.Check(t)

	want := c.Converge(t)
	c.awaitSpan(t, want.Revision, 1)
	r, err := c.restore(t, false).API.HashKV(harness.Context(t, clustertest.Timeout), &pb.HashKVRequest{})
	must(t, err)
	got := harness.Hash{Revision: r.HashRevision, Compacted: r.CompactRevision, Hash: r.Hash}
	if got != want {
		t.Errorf("a restore from the archive has %+v, and the cluster %+v", got, want)
	}
}
