package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// lastReleaseCommit is what the kind LastRelease is built from.
const lastReleaseCommit = "76bfd6de"

var errNoHistory = errors.New("needs git and a clone with the release's commit")

var lastReleasePath = releasePath("troupe", lastReleaseCommit, "TROUPE_BASELINE_BINARY")

// RequireLastRelease builds that release's daemon if necessary. It skips the test without the repository's history.
func RequireLastRelease(t testing.TB) {
	t.Helper()
	requireBuilt(t, lastReleasePath)
}

var lastReleaseCtlPath = releasePath("troupectl", lastReleaseCommit, "TROUPE_BASELINE_CTL")

// LastReleaseCtlPath returns the troupectl of the last release. It builds and skips as RequireLastRelease does.
func LastReleaseCtlPath(t testing.TB) string {
	t.Helper()
	return requireBuilt(t, lastReleaseCtlPath)
}

// BuildLastReleaseCtl is LastReleaseCtlPath for code that runs before the tests.
func BuildLastReleaseCtl() (string, error) { return lastReleaseCtlPath() }

func requireBuilt(t testing.TB, build func() (string, error)) string {
	t.Helper()
	path, err := build()
	if errors.Is(err, errNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// releasePath builds a program of the commit once, unless the variable names it.
func releasePath(program, commit, variable string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		given := os.Getenv(variable)
		if given != "" {
			return exec.LookPath(given)
		}
		cache, err := cacheDir()
		if err != nil {
			return "", err
		}
		binary := filepath.Join(cache, "release-"+commit+"-"+program)
		return binary, withFileLock(binary+".lock", func() error { return buildRelease(program, commit, variable, binary) })
	})
}

// buildRelease does nothing if the binary exists.
func buildRelease(program, commit, variable, binary string) error {
	if _, err := os.Stat(binary); err == nil {
		return nil
	}
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	if err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		return fmt.Errorf("%w %s, or its %s in %s: %w", errNoHistory, commit, program, variable, err)
	}
	work, err := os.MkdirTemp(filepath.Dir(binary), "build-") // on the same file system, for the rename
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	source := filepath.Join(work, "source.tar")
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "-o", source, commit, "--", ".", ":!integration"},
		{"tar", "-xf", source},
		{"go", "build", "-pgo=off", "-buildvcs=false", "-ldflags=-w", "-o", program, "./cmd/" + program},
	} {
		command := exec.Command(words[0], words[1:]...)
		command.Dir = work
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%q: %w\n%s", words, err, out)
		}
	}
	return os.Rename(filepath.Join(work, program), binary)
}
