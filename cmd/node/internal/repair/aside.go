package repair

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/raftactor/disk"
)

// Damaged files move to the directory "damaged" inside the data directory, which has the layout of a data directory, so
// that troupectl can read it. Only files move, because every directory may be a mount point or a symbolic link. A file
// on another file system stays in its directory, as .NAME.damaged.
const (
	asideName   = "damaged"
	asideSuffix = ".damaged"
)

// AsideDir is where the damaged files are kept.
func (d Dir) AsideDir() string { return filepath.Join(config.DataDir(d.Config), asideName) }

// Kept returns shell patterns for the files that a repair has set aside, if any are left.
func (d Dir) Kept() (patterns []string, err error) {
	names, err := d.list(d.AsideDir())
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		patterns = append(patterns, d.AsideDir())
	}
	for _, dir := range []string{config.SnapDirOf(d.Config), config.WalDirOf(d.Config)} {
		names, err := d.list(dir)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(names, isAside) {
			patterns = append(patterns, filepath.Join(dir, ".*"+asideSuffix))
		}
	}
	return patterns, nil
}

func isAside(name string) bool {
	return strings.HasPrefix(name, ".") && strings.HasSuffix(name, asideSuffix)
}

// isMembers reports whether a name in the snapshot or WAL directory is one that a member writes.
func isMembers(name string) bool {
	return name == "db" || name == rolledBackName ||
		slices.Contains([]string{".wal", ".snap", ".db", ".tmp", ".broken"}, filepath.Ext(name))
}

// setAside can be repeated after a crash.
func (d Dir) setAside(damage string) error {
	if err := datafiles.WriteSmall(d.Disk, filepath.Join(d.AsideDir(), "reason"), []byte(damage+"\n")); err != nil {
		return err
	}
	if err := d.moveFiles(config.SnapDirOf(d.Config), filepath.Join(d.AsideDir(), "member", "snap")); err != nil {
		return err
	}
	return d.moveFiles(config.WalDirOf(d.Config), filepath.Join(d.AsideDir(), "member", "wal"))
}

func (d Dir) moveFiles(from, to string) error {
	names, err := d.Disk.List(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := d.Disk.MakeDir(to); err != nil {
		return err
	}
	for _, name := range names {
		if !isMembers(name) {
			continue
		}
		err := d.Disk.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if errors.Is(err, syscall.EXDEV) {
			err = d.Disk.Rename(filepath.Join(from, name), filepath.Join(from, "."+name+asideSuffix))
		}
		if err != nil {
			return err
		}
	}
	if err := d.Disk.SyncDir(to, disk.CreateDir); err != nil {
		return err
	}
	return d.Disk.SyncDir(from, disk.CreateDir)
}

func (d Dir) list(dir string) ([]string, error) {
	names, err := d.Disk.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}
