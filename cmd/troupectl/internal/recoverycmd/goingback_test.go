package recoverycmd

import (
	"encoding/json"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/storeactor"
)

func TestRestore_WarnsIfTheRevisionGoesBack(t *testing.T) {
	t.Parallel()
	url := backupOf(t, "a", "b", "c", "d")
	const advice = ` a new --initial-cluster-token and --bump-revision 1000000000 --mark-compacted\n$`
	for flags, want := range map[string]string{
		"--to-revision=2 --bump-revision=0 --data-dir": `^Warning: the revision goes back from 5 to 2,.*\n` +
			`  restore again with` + advice,
		"--to-revision=2 --data-dir":      `^$`,
		"--to-revision=2 --snapshot-file": `^$`,

		"--to-revision=2 --bump-revision=1 --mark-compacted --data-dir":  `from 5 to 3,`,
		"--to-revision=2 --bump-revision=10 --mark-compacted --data-dir": `^$`,

		"--to-revision=5 --bump-revision=0 --data-dir": `^$`,
		"--bump-revision=0 --data-dir":                 `^$`,
	} {
		args := append(append([]string{"restore", url}, strings.Fields(flags)...), filepath.Join(t.TempDir(), "new"))
		if status, stderr := execute(t, io.Discard, args...); status != 0 || !regexp.MustCompile(want).MatchString(stderr) {
			t.Errorf("%s: got status %d and %q, want %s", flags, status, stderr, want)
		}
	}
}

// restorable archives a cluster up to revision 2, and returns the command that restores it. After runRestored, the
// archive also has a cluster that was restored from it, at revision 1000000101.
func restorable(t *testing.T) (command []string, runRestored func()) {
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	old := backuptest.New(t, store, 1)
	old.Base()
	old.Apply(backuptest.Put("a", "", 0))
	old.Segment()
	return []string{"restore", "--url", dir, "--chain", old.Chain}, func() {
		restored := backuptest.New(t, store, 2)
		restored.Edit = func(h *continuous.Header) { h.Segment.End.Revision += 1_000_000_100 }
		restored.Segment()
	}
}

func restoredMember(t *testing.T, command []string, flags string) (r snapshotfile.Restored) {
	t.Helper()
	args := slices.Concat(command, strings.Fields(flags), []string{"-wjson", "--data-dir", t.TempDir()})
	must(t, json.Unmarshal([]byte(expect(t, 0, "", args...)), &r))
	db, err := storeactor.InspectDatabase(r.DataDir+"/member/snap/db", "")
	must(t, err)
	if int64(db.Revision) != r.Revision {
		t.Errorf("the database has revision %d, and the report %d", db.Revision, r.Revision)
	}
	return r
}

func TestRestore_ASecondOnePassesTheRevisionsOfTheFirst(t *testing.T) {
	t.Parallel()
	command, runRestored := restorable(t)
	first := restoredMember(t, command, "")
	runRestored()
	second := restoredMember(t, command, "")
	if second.Revision < first.Revision+100 || second.Snapshot.Revision != 2 || second.ClusterID == first.ClusterID {
		t.Errorf("got %+v after %+v", second, first)
	}
	if chosen := restoredMember(t, command, "--bump-revision=0"); chosen.Revision != 2 {
		t.Errorf("got %+v", chosen)
	}
}

// The first restored cluster has not written to the archive, and may have used a revision every 10 µs.
func TestRestore_ASecondOnePassesAFirstThatIsNotBackedUp(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	h := backuptest.New(t, store, 1)
	h.Now = time.Now().Add(-time.Hour)
	h.Base()
	h.Apply(backuptest.Put("a", "", 0), backuptest.Put("b", "", 0))
	h.Segment()
	first := restoredMember(t, []string{"restore", "--url", dir}, "")
	const served = 20 * time.Millisecond
	time.Sleep(served)
	expect(t, 0, "", "restore", "--url", dir, "--to-revision=2", "--snapshot-file", dir+"/file")
	second, err := snapshotfile.Restore(t.Context(), dir+"/file", snapshotfile.RestoreOptions{
		Name: "m", InitialCluster: "m=http://127.0.0.1:1", PeerURLs: "http://127.0.0.1:1", DataDir: t.TempDir(),
		BumpRevision: replay.BumpStep, DefaultBump: true,
	}, nil)
	must(t, err)
	if second.Snapshot.Revision != 2 || second.Revision < first.Revision+int64(served/(10*time.Microsecond)) {
		t.Errorf("got %+v after %+v", second, first)
	}
}

func TestRestore_AFileGetsWhatTheDefaultBumpLacks(t *testing.T) {
	t.Parallel()
	command, runRestored := restorable(t)
	runRestored()
	for _, c := range []struct {
		flags, output string
		revision      int64
	}{
		{"", "bumped by 1000000099 .* keeps both\n$", 1_000_000_101},
		{"--bump-revision=0", "goes back from 1000000101 to 1000000002,.*this file with .* --bump-revision 2000000000", 2},
	} {
		file := filepath.Join(t.TempDir(), "file")
		expect(t, 0, c.output, slices.Concat(command, strings.Fields(c.flags), []string{"--snapshot-file", file})...)
		if info, err := snapshotfile.Verify(t.Context(), file, false, nil); err != nil || info.Revision != c.revision {
			t.Errorf("%+v: got %+v, %v", c, info, err)
		}
	}
	expect(t, 1, "--bump-revision is for a data directory", append(command, "--snapshot-file=f", "--bump-revision=1")...)
}

func TestRestore_GuessesNoBumpForOneOfSeveralMembers(t *testing.T) {
	t.Parallel()
	command, runRestored := restorable(t)
	command = append(command, "--initial-cluster=default=http://localhost:2380,b=http://localhost:2381")
	first := restoredMember(t, command, "")
	runRestored()
	status, refusal := execute(t, io.Discard, append(command, "--data-dir", t.TempDir())...)
	if status != 1 || !strings.Contains(refusal, "--bump-revision 2000000000 --mark-compacted\n") {
		t.Fatalf("got status %d and %s", status, refusal)
	}
	late := restoredMember(t, command, refusal[strings.LastIndex(refusal, "--bump-revision"):])
	if late.Revision != first.Revision || late.ClusterID != first.ClusterID {
		t.Errorf("a late member got %+v, and the first %+v", late, first)
	}
}

func TestRestore_BumpsADataDirectoryButNoSnapshotFile(t *testing.T) {
	t.Parallel()
	url, dir := backupOf(t, "a"), t.TempDir()
	expect(t, 0, `start at revision \d{10,}\n`, "restore", url, "--data-dir", dir+"/new")
	expect(t, 0, `"revision": ?2\s*}\s*$`, "restore", url, "--snapshot-file", dir+"/file", "-wjson")
	expect(t, 1, "--config-file is for a data directory", "restore", url, "--snapshot-file=f", "--config-file=c")
}
