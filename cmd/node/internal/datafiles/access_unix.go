//go:build unix

package datafiles

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// CheckAccess returns an error that explains why this process cannot use the data or WAL directory. It also detects a
// directory that would cause a failure only later, when the next snapshot or WAL segment is written. It changes nothing
// on disk. It ignores I/O errors of a failing disk, which the member handles when it opens the files.
func CheckAccess(cfg *config.Config) error {
	if err := checkAccess(cfg); !proto.IsIOFailure(err) {
		return err
	}
	return nil
}

func checkAccess(cfg *config.Config) error {
	setting := "--data-dir " + config.DataDir(cfg)
	err := cmp.Or(fatal.Mark(checkDirectory(config.SnapDirOf(cfg))), checkPermissions(config.FilePathOf(cfg),
		unix.R_OK|unix.W_OK))
	if err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	if cfg.WALDir != "" {
		setting = "--wal-dir " + cfg.WALDir
	}
	if err := checkWALAccess(filepath.Clean(config.WalDirOf(cfg))); err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}

func checkWALAccess(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return checkDirectory(dir)
	}
	for _, entry := range slices.Backward(entries) {
		if filepath.Ext(entry.Name()) == ".wal" {
			segment := filepath.Join(dir, entry.Name())
			return fatal.Mark(cmp.Or(checkDirectory(dir), checkPermissions(segment, unix.R_OK|unix.W_OK)))
		}
	}
	return checkDirectory(dir)
}

// checkDirectory verifies that this process can use dir. If dir does not exist or cannot be seen, it verifies that the
// process could create dir in the nearest ancestor that it can see.
func checkDirectory(dir string) error {
	need := uint32(unix.R_OK | unix.W_OK | unix.X_OK)
	for ; dir != filepath.Dir(dir); dir, need = filepath.Dir(dir), unix.W_OK|unix.X_OK {
		if _, err := os.Lstat(dir); proto.IsIOFailure(err) {
			return err
		} else if err != nil {
			continue
		}
		info, err := os.Stat(dir)
		if err != nil {
			return fmt.Errorf("%s is a symbolic link that cannot be followed: %w", dir, err)
		}
		if !info.IsDir() {
			return fmt.Errorf("%s is not a directory", dir)
		}
		break
	}
	return checkPermissions(dir, need)
}

// checkPermissions returns an error that names the permissions in need that this process lacks on path. It returns nil
// if path does not exist.
func checkPermissions(path string, need uint32) error {
	var missing []string
	for i, name := range []string{"read", "write", "search (x)"} {
		switch err := unix.Faccessat(unix.AT_FDCWD, path, need&(unix.R_OK>>i), unix.AT_EACCESS); {
		case errors.Is(err, unix.EROFS):
			return fmt.Errorf("%s is on a %w", path, err)
		case errors.Is(err, unix.EACCES):
			missing = append(missing, name)
		}
	}
	// Before Linux 5.8, AT_EACCESS is emulated from the mode bits and overlooks ACLs, which access(2) honours.
	if len(missing) == 0 || os.Getuid() == os.Geteuid() && unix.Access(path, need) == nil {
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return fmt.Errorf("%w: user %d lacks %s permission on %s (owner %d:%d, mode %s); change its owner or mode",
		os.ErrPermission, os.Geteuid(), strings.Join(missing, " and "), path, owner.Uid, owner.Gid, info.Mode())
}
