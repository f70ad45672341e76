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

// stagingName is the directory in which a restore builds the new files. It is inside the data directory, because the
// data directory may be a mount point, and a rename cannot cross file systems.
const stagingName = "initial-restore.part"

// install calls build to create a complete data directory in a staging directory. It then moves only the subdirectory
// "member" into the real data directory, because the real one may already contain other files, such as an audit log or
// self-signed certificates.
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
	// Holding the lock proves that no other restore is running. So an existing staging directory is left over from a
	// crash, and can be removed.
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

// removeEmptyTree removes dir if it contains nothing but directories, as after an interrupted first start. It fails if
// dir contains a file.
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
