//go:build compat

package membership

import (
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestRestoreASnapshotIntoThreeMembers(t *testing.T) {
	t.Parallel()
	source := start(t, 1)
	source.AdvanceLog(t, 20)
	want, backup := source.Converge(t), filepath.Join(t.TempDir(), "backup.db")
	source.Members[0].MustCtl(t, "snapshot", "save", backup)

	c := clustertest.New(t, clustertest.Options{Args: []string{noStrictCheck}})
	for _, m := range c.Members {
		out := harness.Run(t, harness.Command{Program: harness.Peer(t, "etcdutl"), Args: []string{
			"snapshot", "restore", backup, "--data-dir", m.Dir, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
			"--initial-advertise-peer-urls", m.PeerURL, "--initial-cluster-token=restored",
		}})
		if out.Code != 0 {
			t.Fatalf("restore %s: %s", m, out.Stderr)
		}
	}
	c.Start(t)
	c.Add(t, harness.Troupe) // the restored keys are in no log, so it needs a snapshot
	if got := c.Converge(t); got != want {
		t.Errorf("the data is %+v, want %+v", got, want)
	}
	wantHealthy(t, c)
}
