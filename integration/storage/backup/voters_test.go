//go:build compat

package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/raftactor"
	"troupe/raftactor/waltest"
)

type tool func(*testing.T, ...string) harness.Output

func TestRestore_TheDatabaseOfAKilledEtcd(t *testing.T) {
	t.Parallel()
	restoreKilled(t, harness.Etcd)
}

// restoredCluster starts three members from the backup of a cluster that had only the first of them.
func restoredCluster(t *testing.T, restore tool) *clustertest.Cluster {
	t.Helper()
	c, file := clustertest.New(t, clustertest.Options{Args: []string{"--snapshot-count=2"}}), t.TempDir()+"/backup.db"
	first := c.Members[0]
	old := harness.Start(t, harness.Options{Args: []string{
		"--initial-advertise-peer-urls", first.PeerURL, "--initial-cluster", "default=" + first.PeerURL,
	}})
	put(t, old, "key")
	succeeds(t, troupectl(t, "snapshot", "save", file, "--endpoints", old.URL))
	old.Kill(t)
	for _, m := range c.Members {
		succeeds(t, restore(t, restoreArgs(file, m.Server, "--name", m.Name, "--initial-cluster", c.InitialCluster())...))
	}
	c.Start(t)
	return c
}

// downgrade returns when etcd 3.6 may start on each member's directory.
func downgrade(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	c.Leader(t).MustCtl(t, "downgrade", "enable", "3.6", "--command-timeout=1m")
	for _, m := range c.Members {
		clustertest.Retry(t, "storage version of "+m.Name, func(context.Context) error {
			if version := m.Status(t).StorageVersion; version != "3.6.0" {
				return fmt.Errorf("it is %q", version)
			}
			return nil
		})
	}
}

// needsQuorumUnder36 starts etcd 3.6 on a stopped member, and requires that it commits nothing without the others.
func needsQuorumUnder36(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	m.UseKind(t, harness.Etcd36)
	c.Start(t)
	var ids []uint64
	for _, member := range c.Members {
		ids = append(ids, member.ID)
	}
	slices.Sort(ids)
	if want := fmt.Sprintf("configuration voters=(%d %d %d)", ids[0], ids[1], ids[2]); !m.Log().Contains(want) {
		t.Errorf("etcd 3.6 did not log %q", want)
	}
	for _, other := range c.Others(m) {
		other.Freeze(t)
	}
	for range 2 { // the first can be lost with the old leader
		if _, err := m.API.Put(harness.Context(t, 3*time.Second), &pb.PutRequest{Key: []byte("alone")}); err == nil {
			t.Error("one member of three acknowledged a put")
		}
	}
	for _, other := range c.Others(m) {
		other.Thaw()
	}
	c.Converge(t)
}

// survivesAlone runs etcd's --force-new-cluster on a stopped member.
func survivesAlone(t *testing.T, m *clustertest.Member) {
	t.Helper()
	m.UseKind(t, harness.Etcd)
	m.SetArgs("--force-new-cluster")
	m.Start(t)
	put(t, m.Server, "later")
	wantKey(t, m.Server, "key")
	list, err := m.API.MemberList(harness.Context(t, timeout), &pb.MemberListRequest{})
	must(t, err)
	equal(t, "members", len(list.Members), 1)
}

func TestRestoreIntoThree_Etcd36ReadsAllVoters(t *testing.T) {
	t.Parallel()
	for name, restore := range map[string]tool{"troupectl": troupectl, "etcdutl": etcdutl} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := restoredCluster(t, restore)
			downgrade(t, c)
			m := c.Members[0]
			m.Terminate(t)
			equal(t, "wrong voters", wrongVoters(t, m.Dir), false)
			needsQuorumUnder36(t, c, m)
		})
	}
}

// recordOneVoter makes the last snapshot of a stopped member name it as the only voter, as earlier releases did after
// a restore.
func recordOneVoter(t *testing.T, m *clustertest.Member) {
	t.Helper()
	d, snap := raftactor.OSDisk(), m.Dir+"/member/snap"
	log, wal, err := raftactor.OpenLog(d, m.Dir+"/member/wal", 0, raftactor.Memory{}, nil)
	must(t, err)
	file, err := waltest.NewestSnapFile(d, snap)
	must(t, err)
	wal.Start.ConfState.Voters = []uint64{m.ID}
	file.Metadata.ConfState = wal.Start.ConfState
	must(t, waltest.SaveSnapFile(d, snap, file))
	must(t, log.AppendSnapshot(wal.Start))
	must(t, log.Close())
}

func TestWrongVoters_HealWithoutAQuorum(t *testing.T) {
	t.Parallel()
	for _, next := range []harness.Kind{harness.Etcd36, harness.Etcd} {
		t.Run(next.String(), func(t *testing.T) {
			t.Parallel()
			c := restoredCluster(t, etcdutl)
			if next == harness.Etcd36 {
				downgrade(t, c)
			}
			for _, m := range c.Members {
				m.Terminate(t)
			}
			m := c.Members[0]
			recordOneVoter(t, m)
			equal(t, "wrong voters", wrongVoters(t, m.Dir), true)
			m.Launch(t)
			// raft starts after the correction.
			equal(t, "raft started", m.Log().Wait(harness.Context(t, timeout), "added remote peer"), true)
			m.Kill(t)
			equal(t, "wrong voters", wrongVoters(t, m.Dir), false)
			if next == harness.Etcd36 {
				needsQuorumUnder36(t, c, m)
			} else {
				survivesAlone(t, m)
			}
		})
	}
}

func wrongVoters(t *testing.T, dir string) bool {
	return strings.Contains(succeeds(t, verifyData(t, dir)), `"snap","status":"harmless"`)
}
