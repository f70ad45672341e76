//go:build slow

package upgrade

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with checksums has KIND.zip and KIND.txt for each of these kinds.
const (
	checksumsKind = "checksums"
	repairingKind = "repairing"
)

const (
	// refusedDir lies beside m1 in checksums.zip.
	refusedDir    = "refused"
	syncPointFile = ".synced.tmp"
)

// writeChecksums stores a sound member, and a damaged copy in which only member/findings still tells of the damage.
func writeChecksums(t *testing.T, release string) {
	root := t.TempDir()
	c := newSole(t, root)
	m := c.Members[0]
	c.Start(t)
	writeKeys(t, m, 1)
	must(t, os.WriteFile(filepath.Join(release, checksumsKind+".txt"), []byte(contents(t, m)), 0o644))
	m.Terminate(t)

	refused := filepath.Join(root, refusedDir)
	harness.CopyDir(t, m.Dir, refused)
	changeRecord(t, refused)
	requireRefusal(t, refused)
	defrag := harness.Command{Program: harness.Peer(t, "etcdutl"), Args: []string{"defrag", "--data-dir", refused}}
	if out := harness.Run(t, defrag); out.Code != 0 {
		t.Fatalf("%+v", out)
	}
	pack(t, root, filepath.Join(release, checksumsKind+".zip"))
}

// writeRepairing stores a cluster in which the repair of m2 is complete, and that of m3 was interrupted.
func writeRepairing(t *testing.T, release string) {
	root := t.TempDir()
	c := newRepairing(t, root)
	m2, m3 := c.Members[1], c.Members[2]
	c.Start(t)
	writeKeys(t, c.Members[0], 1)
	c.Converge(t)
	m2.Terminate(t)
	changeRecord(t, m2.Dir)
	m2.Start(t)
	awaitVoters(t, c)
	must(t, os.WriteFile(filepath.Join(release, repairingKind+".txt"), []byte(contents(t, m2)), 0o644))

	m3.Terminate(t)
	changeRecord(t, m3.Dir)
	aside := filepath.Join(m3.Dir, "damaged")
	must(t, os.Symlink("absent", aside)) // which ends the repair just after it has written its record
	m3.Launch(t)
	m3.ExitCode(t)
	must(t, os.Remove(aside))
	requireFile(t, m3.Dir, "member/repair")
	stop(t, c)
	pack(t, root, filepath.Join(release, repairingKind+".zip"))
}

func newSole(t *testing.T, root string) *clustertest.Cluster {
	c := newContinuous(t, root, plainKind, "").Cluster
	setArgs(c, c.Members)
	return c
}

// newRepairing is newCluster for members that have auto, and may report damage.
func newRepairing(t *testing.T, root string) *clustertest.Cluster {
	c := clustertest.New(t, clustertest.Options{})
	for _, m := range c.Members {
		m.Dir, m.PeerURL = filepath.Join(root, m.Name), "unix://"+m.Name+":2380"
	}
	setArgs(c, c.Members, autoArgs()...)
	return c
}

// changeRecord changes a record of writeKeys so that only a checksum can tell.
func changeRecord(t *testing.T, dir string) {
	path := filepath.Join(dir, "member/snap/db")
	sound, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.ReplaceAll(sound, []byte("leased/1"), []byte("leased/9")), 0o600))
}

func requireRefusal(t *testing.T, dir string) {
	t.Helper()
	s := harness.New(t, harness.Options{Kind: harness.Troupe, Dir: dir})
	if s.Run() == nil || len(s.DamageReports()) == 0 {
		t.Fatalf("troupe does not refuse the changed record in %s", dir)
	}
}

// requireRefusalByNote requires that the release's note of the damage, and nothing else, keeps dir refused.
func requireRefusalByNote(t *testing.T, dir string) {
	t.Helper()
	withoutNote := filepath.Join(t.TempDir(), "data")
	harness.CopyDir(t, dir, withoutNote)
	for _, note := range []string{"member/snap/db.refused", "member/findings"} { // of 0.5.0, and of later releases
		must(t, os.RemoveAll(filepath.Join(withoutNote, note)))
	}
	troupectl(t, "data", "verify", withoutNote)
	requireRefusal(t, dir)
}

func requireFile(t *testing.T, dir, name string) {
	t.Helper()
	_, err := os.Stat(filepath.Join(dir, name))
	must(t, err)
}

func TestChecksums_PassSoundFilesAndKeepDamagedOnesRefused(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{checksumsKind}, func(t *testing.T, _, root, listing string) {
		c := newSole(t, root)
		m := c.Members[0]
		requireFile(t, m.Dir, "member/wal/"+syncPointFile)
		changed := filepath.Join(root, "changed")
		harness.CopyDir(t, m.Dir, changed)
		changeRecord(t, changed)
		requireRefusal(t, changed)

		requireRefusalByNote(t, filepath.Join(root, refusedDir))

		troupectl(t, "data", "verify", m.Dir)
		m.ForbidDamageReports(t)
		c.Start(t)
		requireListing(t, listing, contents(t, m))
	})
}

func TestRepair_IsCompletedAndKeepsTheDamagedFiles(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{repairingKind}, func(t *testing.T, _, root, listing string) {
		c := newRepairing(t, root)
		requireFile(t, c.Members[2].Dir, "member/repair")
		c.Start(t)
		awaitVoters(t, c)
		for _, m := range c.Members {
			requireListing(t, listing, contents(t, m))
		}
		for _, m := range c.Members[1:] {
			requireFile(t, m.Dir, "damaged/1/member/snap/db")
			harness.Eventually(t, clustertest.Timeout, m.String()+" counts its repair", func() error {
				if _, page := m.Page(t, "/metrics"); !strings.Contains(page, "\ntroupe_damaged_files_kept 1\n") {
					return errors.New("troupe_damaged_files_kept is not 1")
				}
				return nil
			})
		}
	})
}
