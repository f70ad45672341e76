//go:build compat

package backup

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func etcdutl(t *testing.T, args ...string) harness.Output {
	return harness.Run(t, harness.Command{Program: harness.Peer(t, "etcdutl"), Args: args})
}

// A backup passes through both servers and both sets of tools. Each restore must move the revision forward, cancel old
// watches (etcd#16028), and keep leased keys (etcd#7192) and users.
func TestBackupPassesThroughEtcdAndTroupe(t *testing.T) {
	t.Parallel()
	const root = "--user=root:secret"
	s, ctx := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}}), harness.Context(t, 5*timeout)
	client, file := s.Client(t), t.TempDir()+"/backup.db"
	lease, err := client.Grant(ctx, 3600)
	must(t, err)
	_, err = client.Put(ctx, "leased", value, clientv3.WithLease(lease.ID))
	must(t, err)
	revision := put(t, s, "plain")
	s.MustCtl(t, "user", "add", "root:secret")
	s.MustCtl(t, "auth", "enable")
	fails(t, troupectl(t, "snapshot", "save", file, "--endpoints", s.URL), "--user")
	for _, step := range []struct {
		etcdctlSaves bool
		restore      func(*testing.T, ...string) harness.Output
		server       harness.Kind
	}{{false, troupectl, harness.Etcd}, {false, etcdutl, harness.Troupe}, {true, troupectl, harness.Troupe}} {
		if step.etcdctlSaves {
			s.MustCtl(t, root, "snapshot", "save", file)
		} else {
			succeeds(t, troupectl(t, root, "snapshot", "save", file, "--endpoints", s.URL))
		}
		equal(t, "saved revision", decode(t, succeeds(t, troupectl(t, "snapshot", "verify", file, "-wjson"))).Revision,
			revision)
		s.Kill(t)
		wal := "--wal-dir=" + t.TempDir() + "/wal"
		s = harness.New(t, harness.Options{Kind: step.server, Args: []string{wal}})
		succeeds(t, step.restore(t, restoreArgs(file, s, wal, "--bump-revision=1000", "--mark-compacted")...))
		listing(t, s.Dir)
		succeeds(t, troupectl(t, "data", "verify", s.Dir, wal))
		s.Start(t)
		fails(t, s.Ctl(t, "get", "plain"), "user name is empty")
		wantKey(t, s, "plain", root)
		if step.server == harness.Troupe {
			report := decode(t, succeeds(t, troupectl(t, root, "keyspace", "-wjson", "--endpoints", s.URL)))
			equal(t, "keys without the bump's marker", report.Total.Keys, 2)
		}
		client, err = clientv3.New(clientv3.Config{Endpoints: []string{s.URL}, Username: "root", Password: "secret"})
		must(t, err)
		watched := <-client.Watch(ctx, "plain", clientv3.WithRev(revision+1))
		equal(t, "old watch", watched.Err(), rpctypes.ErrCompacted)
		left, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		must(t, err)
		equal(t, "leased keys", fmt.Sprintf("%s", left.Keys), "[leased]")
		revision += 1000
		equal(t, "restored revision", left.Revision, revision)
		client.Close()
	}
}

func TestMembersRestoredByEitherToolFormOneCluster(t *testing.T) {
	t.Parallel()
	file, _ := savedBackup(t)
	c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Troupe}})
	hashes := map[int64]bool{}
	for i, tool := range []func(*testing.T, ...string) harness.Output{troupectl, troupectl, etcdutl} {
		m := c.Members[i]
		succeeds(t, tool(t, restoreArgs(file, m.Server, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
			"--initial-cluster-token=new", "--bump-revision=7", "--mark-compacted")...))
		if i < 2 { // etcdutl's keeps the old cluster's conf state
			hashes[decode(t, succeeds(t, etcdutl(t, "snapshot", "status", m.Dir+"/member/snap/db", "-wjson"))).Hash] = true
		}
	}
	equal(t, "different databases", len(hashes), 1)
	c.Start(t)
	c.Converge(t)
	wantKey(t, c.Members[1].Server, "key")
}

func TestScheduled_RestartLossAndRestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := c.Members[0]
	put(t, m.Server, "key")
	m.Terminate(t)
	config := t.TempDir() + "/troupe.yaml"
	must(t, os.WriteFile(config, fmt.Appendf(nil, "{name: %s, data-dir: %q, listen-client-urls: %q, listen-peer-urls: %q,"+
		" backup-dir: %q, backup-interval: 876000h, backup-keep: 1}", m.Name, m.Dir, m.URL, m.PeerURL, dir), 0o600))
	m.SetArgs("--config-file", config)
	m.Start(t)
	awaitBackups(t, m.Server, 1)
	m.Terminate(t)
	listing(t, dir)

	first := glob(t, dir+"/*")[0]
	good := dir + "/" + m.Name + "-20000101T000000Z" + first[strings.LastIndex(first, "Z-rev")+1:]
	must(t, os.Rename(first, good))
	m.Start(t)
	await(t, "the old backup's age", func() bool { return m.Metric(t, "troupe_backup_age_seconds") > 1e8 })
	m.Terminate(t)

	// The same flags make a new cluster with the same IDs, and it passes the old one's revision.
	must(t, os.RemoveAll(m.Dir))
	m.SetArgs("--backup-dir", dir, "--backup-interval=1s", "--backup-keep=1")
	m.Start(t)
	put(t, m.Server, "other")
	awaitBackups(t, m.Server, 3)
	m.Terminate(t)

	s := harness.New(t, harness.Options{})
	succeeds(t, etcdutl(t, restoreArgs(good, s)...))
	s.Start(t)
	wantKey(t, s, "key")
}

func TestDataVerify_OfEtcdsDirectory(t *testing.T) {
	t.Parallel()
	damageAndRepair(t, harness.Etcd)
}
