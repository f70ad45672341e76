//go:build slow

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/harness"
)

// A release with member/forced-out has KIND.zip and KIND.txt for this kind.
const forcedOutKind = "forced-out"

// writeForcedOut stores m1 after --force-new-cluster has removed m2, whose database is damaged, and m3, which is wiped.
func writeForcedOut(t *testing.T, release string) {
	root := t.TempDir()
	c := newRepairing(t, root)
	m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
	c.Start(t)
	writeKeys(t, m1, 1)
	c.Converge(t)
	stop(t, c)
	changeRecord(t, m2.Dir)
	must(t, os.RemoveAll(m3.Dir))

	setArgs(c, c.Members[:1], "--force-new-cluster")
	m1.Start(t)
	must(t, os.WriteFile(filepath.Join(release, forcedOutKind+".txt"), []byte(contents(t, m1)), 0o644))
	m1.Terminate(t)
	pack(t, root, filepath.Join(release, forcedOutKind+".zip"))
}

// A removed member does not repair itself. Only member/forced-out tells m1 that no operator has removed m2.
func TestForcedOut_LetsADamagedMemberRepairItself(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{forcedOutKind}, func(t *testing.T, _, root, listing string) {
		c := newRepairing(t, root)
		requireFile(t, c.Members[0].Dir, "member/forced-out")
		c.Start(t)
		awaitVoters(t, c)
		for _, m := range c.Members {
			requireListing(t, listing, contents(t, m))
		}
		requireFile(t, c.Members[1].Dir, "damaged/1/member/snap/db")
	})
}
