package features

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestOperations_WithTroupectl(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "continuous backups and the debug pages")
	backupURL := "file://" + t.TempDir()
	c := startCluster(t, clustertest.Options{Args: []string{"--backup-url", backupURL, "--bcrypt-cost=4"}})
	s := c.Members[1].Server
	t.Run("monitoring", func(t *testing.T) { showsItsState(t, s) })
	t.Run("revert", func(t *testing.T) { revertUndoesADelete(t, s) })
	t.Run("compaction", func(t *testing.T) { compactionDropsOnlyHistory(t, s) })
	t.Run("snapshot", func(t *testing.T) { snapshotRestores(t, s) })
	t.Run("continuous backup", func(t *testing.T) { backupRestoresAPointInTime(t, s, backupURL) })
	t.Run("permissions", func(t *testing.T) { roleLimitsItsUser(t, c) }) // last, since it leaves authentication on
}

func showsItsState(t *testing.T, s *harness.Server) {
	requireText(t, ctl(t, s, "status", "--cluster"), "leader")
	for path, want := range map[string]string{
		"/livez":        "ok",
		"/metrics":      "etcd_server_has_leader",
		"/debug/actors": "raft",
	} {
		_, page := s.Page(t, path)
		requireText(t, page, want)
	}
}

func revertUndoesADelete(t *testing.T, s *harness.Server) {
	revision := put(t, s, "reverted", "precious")
	requireText(t, ctl(t, s, "del", "reverted"), "1")
	ctl(t, s, "revert", "reverted", "--to-revision", fmt.Sprint(revision), "--yes")
	requireValue(t, s, "reverted", "precious")
}

func compactionDropsOnlyHistory(t *testing.T, s *harness.Server) {
	old := put(t, s, "key", "old")
	ctl(t, s, "compact", "--physical", fmt.Sprint(put(t, s, "key", "new")))
	ctl(t, s, "defrag")
	requireText(t, tryCtl(t, s, "get", "key", "--rev", fmt.Sprint(old)).Stderr, "compacted")
	requireValue(t, s, "key", "new")
}

func snapshotRestores(t *testing.T, s *harness.Server) {
	file := filepath.Join(t.TempDir(), "snapshot.db")
	put(t, s, "saved", "before")
	ctl(t, s, "snapshot", "save", file)
	requireValue(t, restore(t, file), "saved", "before")
}

func backupRestoresAPointInTime(t *testing.T, s *harness.Server, url string) {
	file := filepath.Join(t.TempDir(), "backup.db")
	untilSuccess := func(args ...string) {
		harness.Eventually(t, clustertest.Timeout, fmt.Sprint(args), func() error {
			if out := tryCtl(t, s, args...); out.Code != 0 {
				return errors.New(out.Stderr)
			}
			return nil
		})
	}
	untilSuccess("backup", "verify", "--url", url) // only moments after the first snapshot can be restored
	moment := put(t, s, "archived", "before")
	put(t, s, "archived", "after")
	untilSuccess("backup", "restore", "--url", url, "--to-revision", fmt.Sprint(moment), "--snapshot-file", file)
	requireValue(t, restore(t, file), "archived", "before")
}

// restore starts a new cluster of one member from a snapshot.
func restore(t *testing.T, file string) *harness.Server {
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := c.Members[0]
	ctl(t, m.Server, "snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name,
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL)
	c.Start(t)
	return m.Server
}

func roleLimitsItsUser(t *testing.T, c *clustertest.Cluster) {
	s := c.Members[1].Server
	ctx := harness.Context(t, clustertest.Timeout)
	admin := s.Client(t)
	_, err := admin.RoleAdd(ctx, "app")
	must(t, err)
	_, err = admin.RoleGrantPermission(ctx, "app", "allowed", "", clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	_, err = admin.UserAdd(ctx, "alice", "secret")
	must(t, err)
	_, err = admin.UserGrantRole(ctx, "alice", "app")
	must(t, err)
	c.EnableAuth(t)
	ctl(t, s, "--user", "alice:secret", "put", "allowed", "value")
	requireText(t, tryCtl(t, s, "--user", "alice:secret", "put", "other", "value").Stderr, "permission denied")
}
