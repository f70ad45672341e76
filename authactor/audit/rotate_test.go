package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

// writeLines opens the log anew, as a restart does, and writes a line of ten bytes for each letter.
func writeLines(t *testing.T, path string, maxBytes int64, letters string) (log string) {
	file, err := openPath(path)
	must(t, err)
	var logged strings.Builder
	f := &rotatingFile{pathFile: file, maxBytes: maxBytes, logger: zerolog.New(&logged)}
	for _, letter := range letters {
		_, err := f.Write([]byte(string(letter) + "........\n"))
		must(t, err)
	}
	must(t, f.Close())
	return logged.String()
}

func expectLetters(t *testing.T, path, want string) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	if got := strings.ReplaceAll(string(text), "........\n", ""); got != want {
		t.Errorf("%s has %q, want %q", filepath.Base(path), got, want)
	}
}

func TestRotation_KeepsTheLastTwoFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	writeLines(t, path, 30, "ab")
	writeLines(t, path, 30, "cdefg")
	expectLetters(t, path+oldSuffix, "def")
	expectLetters(t, path, "g")
	writeLines(t, path, 0, "hijkl")
	expectLetters(t, path, "ghijkl")
}

func TestRotation_LosesNothingIfItFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	must(t, os.Mkdir(path+oldSuffix, 0o700))
	if log := writeLines(t, path, 20, "abcde"); strings.Count(log, "cannot rotate") != 1 {
		t.Errorf("the server log has %q", log)
	}
	expectLetters(t, path, "abcde")
}

func TestRotation_FollowsLinksAndKeepsThem(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("volume", 0o700))
	must(t, os.Symlink("volume/link", "audit.log"))
	must(t, os.Symlink("target", "volume/link"))
	writeLines(t, "audit.log", 20, "abcde")
	expectLetters(t, "volume/target"+oldSuffix, "cd")
	expectLetters(t, "volume/target", "e")
	expectLetters(t, "audit.log", "e")
}

func TestRotation_LeavesTheFileOfADescriptorAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	output, err := os.Create("output")
	must(t, err)
	defer output.Close()
	must(t, os.Symlink(fmt.Sprint("/dev/fd/", output.Fd()), "audit.log"))
	writeLines(t, "audit.log", 20, "abcde")
	expectLetters(t, "output", "abcde")
}
