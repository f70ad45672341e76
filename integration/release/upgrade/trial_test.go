//go:build slow

package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with member/backup-wait and member/restored-revision has KIND.zip and KIND.txt for this kind.
const trialKind = "trial"

const waitFile = "member/backup-wait"

// newTrial prepares a member with production's flags. Its own working directory gives it another peer socket.
func newTrial(t *testing.T, root, program string) *continuous {
	c := newContinuous(t, root, plainKind, program)
	c.Members[0].Dir = filepath.Join(root, trialKind, "m1")
	return c
}

// restoreInto makes dir a data directory from the archive's latest moment. An explicit bump keeps production's IDs.
func (c *continuous) restoreInto(t *testing.T, dir, bump string) {
	m := c.Members[0]
	_, err := c.backup(t, "restore", "--data-dir", dir, "--name", m.Name, "--bump-revision", bump, "--mark-compacted",
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL)
	must(t, err)
}

// writeTrial stores a restored member that has seen production go on, and has crashed before its first checkpoint.
func writeTrial(t *testing.T, release string) {
	root := t.TempDir()
	production, trial := newContinuous(t, root, plainKind, releasedTroupectl()), newTrial(t, root, releasedTroupectl())
	original, m := production.Members[0], trial.Members[0]
	production.start(t)
	writeKeys(t, original, 1)
	production.awaitSpan(t, revision(t, original), 1)

	trial.restoreInto(t, m.Dir, "1000")
	trial.start(t, "--backend-batch-interval=1h")
	requireLog(t, m, "which may still run")
	writeKeys(t, original, 2)
	harness.Eventually(t, 2*clustertest.Timeout, "the trial sees production's writes", func() error {
		text, err := os.ReadFile(filepath.Join(m.Dir, waitFile))
		if !bytes.Contains(text, []byte(`"alive"`)) {
			return errors.Join(fmt.Errorf("it has noted %s", text), err)
		}
		return nil
	})
	set(t, m, "new", "only in the trial")
	must(t, os.WriteFile(filepath.Join(release, trialKind+".txt"), []byte(contents(t, m)), 0o644))
	m.Kill(t)
	original.Terminate(t)
	must(t, os.RemoveAll(original.Dir))
	renameBackup(t, m, waitFile, root, trialKind)
	pack(t, root, filepath.Join(release, trialKind+".zip"))
}

// renameBackup edits a file of the member that names the archive by its absolute path.
func renameBackup(t *testing.T, m *clustertest.Member, file, oldRoot, newRoot string) {
	path := filepath.Join(m.Dir, file)
	text, err := os.ReadFile(path)
	must(t, err)
	from, to := filepath.Join(oldRoot, storeDir), filepath.Join(newRoot, storeDir)
	must(t, os.WriteFile(path, bytes.Replace(text, []byte(from), []byte(to), 1), 0o600))
}

func requireLog(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	if !m.Log().Wait(harness.Context(t, clustertest.Timeout), text) {
		t.Fatalf("%s has not logged %q", m, text)
	}
}

// Production has long been silent, so without member/backup-wait the trial would take its archive at once.
func TestTrial_OpensWholeAndLeavesTheBackupAlone(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{trialKind}, func(t *testing.T, _, root, listing string) {
		c := newTrial(t, root, harness.TroupeCtlPath(t))
		m, before := c.Members[0], c.objects(t)
		renameBackup(t, m, waitFile, trialKind, root)
		c.start(t)
		requireListing(t, listing, contents(t, m))
		requireLog(t, m, "has written there since this one started")
		m.Terminate(t)
		if after := c.objects(t); len(after) != len(before) {
			t.Errorf("the archive had %d objects, and has %d", len(before), len(after))
		}
	})
}

// Only member/restored-revision tells the two databases apart.
func TestTrial_RefusesTheDatabaseOfAnotherRestore(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{trialKind}, func(t *testing.T, _, root, _ string) {
		c := newTrial(t, root, harness.TroupeCtlPath(t))
		m, other := c.Members[0], filepath.Join(root, "other")
		c.restoreInto(t, other, "2000")
		must(t, os.Rename(filepath.Join(other, "member/snap/db"), filepath.Join(m.Dir, "member/snap/db")))
		setArgs(c.Cluster, c.Members)
		m.Launch(t)
		if code := m.ExitCode(t); code == 0 || !m.Log().Contains("the WAL continues an earlier restore") {
			t.Errorf("%s has exited with %d, and not for its WAL", m, code)
		}
	})
}
