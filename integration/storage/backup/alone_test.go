//go:build slow

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// With the cluster's own token and a chosen bump, the restored member has its old ID. The leader would replay its log
// over the backup.
func TestRestore_OfOneMemberIntoItsRunningClusterIsRefused(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	c.AdvanceLog(t, 5)
	c.Converge(t)
	m, file := c.Members[0], filepath.Join(t.TempDir(), "backup.db")
	succeeds(t, troupectl(t, "snapshot", "save", file, "--endpoints", m.URL, "--dial-timeout=1m", "--command-timeout=1m"))
	m.Kill(t)
	must(t, os.RemoveAll(m.Dir))
	succeeds(t, troupectl(t, "snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name,
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL, "--bump-revision=0"))
	m.Launch(t)
	if code := m.ExitCode(t); code == 0 || !m.Log().Contains("still run on their old data") {
		t.Errorf("exit status %d:\n%s", code, m.Log().Ending())
	}
}

// With the old IDs, the member that has missed the restore would follow the new leader on top of its old data.
func TestRestore_ShutsOutAMemberThatKeptItsData(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	revision := put(t, c.Members[0].Server, "key")
	file := filepath.Join(t.TempDir(), "backup.db")
	succeeds(t, troupectl(t, "snapshot", "save", file, "--endpoints", c.Members[0].URL, "--dial-timeout=1m",
		"--command-timeout=1m"))
	for _, m := range c.Members {
		m.Kill(t)
	}
	for _, m := range c.Members[:2] {
		must(t, os.RemoveAll(m.Dir))
		config := filepath.Join(t.TempDir(), "troupe.yaml")
		must(t, os.WriteFile(config, fmt.Appendf(nil, "{name: %s, data-dir: %q, initial-advertise-peer-urls: %q, "+
			"initial-cluster: %q}", m.Name, m.Dir, m.PeerURL, c.InitialCluster()), 0o600))
		succeeds(t, troupectl(t, "snapshot", "restore", file, "--config-file", config))
		m.Launch(t)
	}
	old := c.Members[2]
	old.Launch(t)
	equal(t, "the old member is refused", old.Log().Wait(harness.Context(t, timeout), "cluster ID mismatch"), true)
	harness.Serves(t, c.Members[1].Server)
	wantKey(t, c.Members[1].Server, "key")
	client := c.Members[1].Client(t)
	watched := <-client.Watch(harness.Context(t, timeout), "key", clientv3.WithRev(revision+1))
	equal(t, "a watch from before the restore", watched.Err(), rpctypes.ErrCompacted)
}
