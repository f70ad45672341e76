//go:build slow

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// With the cluster's own token the restored member has its old ID, and the leader would replay its log over the backup.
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
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL))
	m.Launch(t)
	if code := m.ExitCode(t); code == 0 || !m.Log().Contains("still run on their old data") {
		t.Errorf("exit status %d:\n%s", code, m.Log().Ending())
	}
}
