//go:build slow

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with the finding "other-history" has KIND.zip for this kind.
const strangerKind = "stranger"

// writeStranger stores m3 after it has started with the volume of another cluster's m3, and has found that out.
func writeStranger(t *testing.T, release string) {
	root := t.TempDir()
	own, other := newCluster(t, root), newCluster(t, t.TempDir())
	for i, c := range []*clustertest.Cluster{own, other} {
		c.Start(t)
		writeKeys(t, c.Members[0], int64(i+1))
		c.Converge(t)
		stop(t, c)
	}
	m3 := own.Members[2]
	must(t, os.RemoveAll(m3.Dir))
	must(t, os.Rename(other.Members[2].Dir, m3.Dir))
	for _, m := range own.Others(m3) {
		m.Launch(t)
	}
	for _, m := range own.Others(m3) {
		m.WaitReady(t)
	}
	requireExitAsStranger(t, m3)
	stop(t, own)
	pack(t, root, filepath.Join(release, strangerKind+".zip"))
}

func requireExitAsStranger(t *testing.T, m *clustertest.Member) {
	t.Helper()
	const otherTimeline = 78
	m.Launch(t)
	if code := m.ExitCode(t); code != otherTimeline {
		t.Fatalf("%s has exited with %d, want %d", m, code, otherTimeline)
	}
}

// No peer runs, so only member/findings tells of the difference.
func TestStranger_StaysRefused(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{strangerKind}, func(t *testing.T, _, root, _ string) {
		requireExitAsStranger(t, newCluster(t, root).Members[2])
	})
}
