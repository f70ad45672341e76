//go:build slow

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with the finding "removed" has KIND.zip and KIND.txt for this kind.
const removedKind = "removed"

// writeRemoved stores m1 after --force-new-cluster, and m2 and m3 after it has told them of their removal.
func writeRemoved(t *testing.T, release string) {
	root := t.TempDir()
	c := newCluster(t, root)
	forced := c.Members[0]
	c.Start(t)
	writeKeys(t, forced, 1)
	c.Converge(t)
	stop(t, c)

	setArgs(c, c.Members[:1], "--force-new-cluster")
	forced.Start(t)
	for _, m := range c.Others(forced) {
		m.Launch(t)
		requireExitAsRemoved(t, m)
	}
	must(t, os.WriteFile(filepath.Join(release, removedKind+".txt"), []byte(contents(t, forced)), 0o644))
	forced.Terminate(t)
	pack(t, root, filepath.Join(release, removedKind+".zip"))
}

func requireExitAsRemoved(t *testing.T, m *clustertest.Member) {
	t.Helper()
	if code := m.ExitCode(t); code != 0 || !m.Log().Contains("permanently removed") {
		t.Fatalf("%s has exited with %d, want 0 for its removal", m, code)
	}
}

// While m1 is down, only member/findings keeps the other two from forming a quorum.
func TestRemoved_MembersStayDownWithoutTheForcedOne(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{removedKind}, func(t *testing.T, _, root, listing string) {
		c := newCluster(t, root)
		forced := c.Members[0]
		for _, m := range c.Others(forced) {
			m.Launch(t)
		}
		for _, m := range c.Others(forced) {
			requireExitAsRemoved(t, m)
		}
		forced.Start(t)
		requireListing(t, listing, contents(t, forced))
	})
}
