//go:build slow

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/harness"
)

// A release with member/backup-moments has KIND.zip for this kind.
const restorePointsKind = "moments"

const restorePointsFile = "member/backup-moments"

// writeRestorePoints stores a member that has seen restorable moments, without the archive that had them.
func writeRestorePoints(t *testing.T, release string) {
	c := newContinuous(t, t.TempDir(), plainKind, releasedTroupectl())
	m := c.Members[0]
	c.start(t)
	writeKeys(t, m, 1)
	c.awaitSpan(t, revision(t, m), 1)
	m.Terminate(t)

	c.start(t, "--backup-base-interval=1s") // a start checks the archive, and so does a base
	set(t, m, "new", "before the second base")
	c.awaitSpan(t, revision(t, m), 2)
	m.Terminate(t)
	must(t, os.RemoveAll(filepath.Join(c.root, storeDir)))
	renameBackup(t, m, restorePointsFile, c.root, restorePointsKind)
	pack(t, c.root, filepath.Join(release, restorePointsKind+".zip"))
}

// Without the file, the member would take the empty store for a new one.
func TestRestorePoints_AreMissedInAnEmptiedBackup(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{restorePointsKind}, func(t *testing.T, _, root, _ string) {
		c := newContinuous(t, root, plainKind, harness.TroupeCtlPath(t))
		m := c.Members[0]
		renameBackup(t, m, restorePointsFile, restorePointsKind, root)
		must(t, os.Mkdir(filepath.Join(root, storeDir), 0o700))
		c.start(t)
		requireLog(t, m, "has lost moments that were restorable")
	})
}
