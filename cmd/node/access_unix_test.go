//go:build unix

package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/node/internal/config"
)

// dropRoot makes permissions apply for the rest of the test, which must not be parallel.
func dropRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	t.Setenv("TMPDIR", "/tmp")
	t.Setenv("GOTMPDIR", "")
	if err := syscall.Seteuid(nobody); err != nil {
		t.Skipf("permissions do not apply to root, and there is no other user: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Seteuid(0); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRun_UnusableDirectoryNamesFlagPathAndCause(t *testing.T) {
	dropRoot(t)
	for _, c := range []struct {
		flag, path string
		mode       os.FileMode
		cause      string
	}{
		{"--data-dir", "a", os.ModeDir | 0o500, "lacks write permission"},
		{"--data-dir", "a/data", os.ModeDir | 0o600, "lacks search (x) permission"},
		{"--data-dir", "a/data", 0o600, "is not a directory"},
		{"--data-dir", "a/data", os.ModeSymlink, "symbolic link"},
		{"--data-dir", "a/data/member/snap", os.ModeDir | 0o300, "lacks read permission"},
		{"--data-dir", "a/data/member/snap/db", 0, "lacks read and write permission"},
		{"--wal-dir", "wal", os.ModeDir | 0o300, "lacks read permission"},
		{"--wal-dir", "wal/0000000000000000-0000000000000000.wal", 0o400, "lacks write permission"},
	} {
		root, cfg := t.TempDir(), Default()
		cfg.DataDir, cfg.WALDir = filepath.Join(root, "a/data"), filepath.Join(root, "wal")
		cfg.ListenClientURLs, cfg.ListenPeerURLs = config.MustURLs("http://127.0.0.1:0"),
			config.MustURLs("http://127.0.0.1:0")
		path := filepath.Join(root, c.path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), createWithMode(path, c.mode)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := Run(ctx, cfg, Seams{Ready: cancel})
		cancel()
		if err == nil || !strings.HasPrefix(err.Error(), c.flag) || !strings.Contains(err.Error(), path+" ") ||
			!strings.Contains(err.Error(), c.cause) {
			t.Errorf("%s with mode %v: %v", c.path, c.mode, err)
		}
	}
}

func createWithMode(path string, mode os.FileMode) error {
	switch mode.Type() {
	case os.ModeDir:
		return os.Mkdir(path, mode.Perm())
	case os.ModeSymlink:
		return os.Symlink("absent", path)
	}
	return os.WriteFile(path, nil, mode)
}
