package archivecmd

import (
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestRestore_WarnsIfTheRevisionGoesBack(t *testing.T) {
	t.Parallel()
	url := archiveOf(t, "a", "b", "c", "d")
	const advice = ` --bump-revision 1000000000 --mark-compacted\n$`
	for flags, want := range map[string]string{
		"--to-revision=2 --data-dir":      `^Warning: the revision goes back from 5 to 2,.*\n  restore again with` + advice,
		"--to-revision=2 --snapshot-file": `^Warning: .*\n  restore this file with` + advice,

		"--to-revision=2 --bump-revision=1 --mark-compacted --data-dir":  `from 5 to 3,`,
		"--to-revision=2 --bump-revision=10 --mark-compacted --data-dir": `^$`,

		"--to-revision=5 --data-dir": `^$`,
		"--data-dir":                 `^$`,
	} {
		args := append(append([]string{"restore", url}, strings.Fields(flags)...), filepath.Join(t.TempDir(), "new"))
		if status, stderr := execute(t, io.Discard, args...); status != 0 || !regexp.MustCompile(want).MatchString(stderr) {
			t.Errorf("%s: got status %d and %q, want %s", flags, status, stderr, want)
		}
	}
}
