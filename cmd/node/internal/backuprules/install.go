package backuprules

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// stagingName is inside the data directory, which may be a mount point.
const stagingName = "initial-restore.part"

// install has build create a data directory, and renames its member directory into the real one. That may hold other
// files, such as an audit log or self-signed certificates.
func install(c *config.Config, build func(dataDir string) error) (err error) {
	dataDir := config.DataDir(c)
	if err := disk.OS().MakeDir(dataDir); err != nil {
		return err
	}
	dir, err := os.Open(dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	// The lock tells the staging directory of a crashed restore from that of a running one.
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("lock %s, into which another process may be restoring: %w", dataDir, err)
	}
	if exists, err := raftactor.LogExists(disk.OS(), config.WalDirOf(c)); err != nil {
		return err
	} else if exists {
		return fmt.Errorf("%s holds a WAL", config.WalDirOf(c))
	}
	member, staging := filepath.Join(dataDir, "member"), filepath.Join(dataDir, stagingName)
	if err := errors.Join(removeEmptyTree(member), os.RemoveAll(staging)); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(staging) }() // a leftover does no harm
	if err := build(staging); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(staging, "member"), member); err != nil {
		return err
	}
	return dir.Sync()
}

// removeEmptyTree removes a directory that holds nothing but directories, as an interrupted first start leaves it.
func removeEmptyTree(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if !entry.IsDir() {
			return fmt.Errorf("the data directory is not empty: it holds %s", path)
		}
		err = errors.Join(err, removeEmptyTree(path))
	}
	if err != nil {
		return err
	}
	return unix.Rmdir(dir) // unlike os.Remove, it refuses a symbolic link
}
