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
const lastReleaseCommit = "1d216d4d"

var errNoHistory = errors.New("needs git and a clone with the commit " + lastReleaseCommit +
	", or its daemon in TROUPE_BASELINE_BINARY")

// RequireLastRelease builds the daemon of LastRelease if necessary. It skips the test without the repository's history.
func RequireLastRelease(t testing.TB) {
	t.Helper()
	_, err := lastReleasePath()
	if errors.Is(err, errNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}

var lastReleasePath = sync.OnceValues(func() (string, error) {
	given := os.Getenv("TROUPE_BASELINE_BINARY")
	if given != "" {
		return exec.LookPath(given)
	}
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(cache, "release-"+lastReleaseCommit)
	return binary, withFileLock(binary+".lock", func() error { return buildLastRelease(binary) })
})

// buildLastRelease does nothing if the binary exists.
func buildLastRelease(binary string) error {
	if _, err := os.Stat(binary); err == nil {
		return nil
	}
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	if err := exec.Command("git", "-C", root, "cat-file", "-e", lastReleaseCommit+"^{commit}").Run(); err != nil {
		return fmt.Errorf("%w: %w", errNoHistory, err)
	}
	work, err := os.MkdirTemp(filepath.Dir(binary), "build-") // on the same file system, for the rename
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	source := filepath.Join(work, "source.tar")
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "-o", source, lastReleaseCommit, "--", ".", ":!integration"},
		{"tar", "-xf", source},
		{"go", "build", "-pgo=off", "-buildvcs=false", "-ldflags=-w", "-o", "troupe", "./cmd/troupe"},
	} {
		command := exec.Command(words[0], words[1:]...)
		command.Dir = work
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%q: %w\n%s", words, err, out)
		}
	}
	return os.Rename(filepath.Join(work, "troupe"), binary)
}
