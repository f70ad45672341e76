package archivecmd

import (
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay/archivetest"
)

func TestRestore_WarnsIfTheRevisionGoesBack(t *testing.T) {
	t.Parallel()
	url := archiveOf(t, "a", "b", "c", "d")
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

func TestRestore_WarnsIfTheDefaultBumpIsTooSmall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	old := archivetest.New(t, store, 1)
	old.Base()
	old.Apply(archivetest.Put("a", "", 0))
	old.Segment()
	restored := archivetest.New(t, store, 2)
	restored.Edit = func(h *archive.Header) { h.Segment.End.Revision += 1_000_000_100 }
	restored.Segment()
	for flag, remedy := range map[string]string{"--data-dir": "again", "--snapshot-file": "this file"} {
		expect(t, 0, "goes back from 1000000101 to 1000000002,.*restore "+remedy+" with .* --bump-revision 2000000000",
			"restore", "--url", dir, "--chain", old.Chain, flag, filepath.Join(t.TempDir(), "new"))
	}
}

func TestRestore_BumpsADataDirectoryButNoSnapshotFile(t *testing.T) {
	t.Parallel()
	url, dir := archiveOf(t, "a"), t.TempDir()
	expect(t, 0, "start at revision 1000000002\n", "restore", url, "--data-dir", dir+"/new")
	expect(t, 0, `"revision": ?2\s*}\s*$`, "restore", url, "--snapshot-file", dir+"/file", "-wjson")
	expect(t, 1, "--config-file is for a data directory", "restore", url, "--snapshot-file=f", "--config-file=c")
}
