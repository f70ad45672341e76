//go:build unix

package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

const segmentExtension = ".wal"

// Pinned is the Disk of a running member. After Pin, it accesses the member's WAL and snapshot directories through open
// descriptors instead of by path. If the directories are moved or mounted over, the member's files therefore stay
// consistent, and nothing is written to whatever is now at their path. A deleted directory is reported as a full disk,
// which a member survives.
//
// The zero value behaves like OS.
type Pinned struct {
	osDisk
	mu   sync.Mutex
	dirs map[string]*os.File
	// newest is the WAL segment that is being written, or nil.
	newest *os.File
}

// Pin opens the WAL directory, the snapshot directory and the newest WAL segment. No segment may be created while Pin
// runs.
func (d *Pinned) Pin(walDir, snapDir string) error {
	wal, err := os.Open(walDir)
	if err != nil {
		return err
	}
	snap, err := os.Open(snapDir)
	if err != nil {
		return errors.Join(err, wal.Close())
	}
	d.mu.Lock()
	d.dirs = map[string]*os.File{filepath.Clean(walDir): wal, filepath.Clean(snapDir): snap}
	d.mu.Unlock()
	names, err := d.List(walDir)
	for _, name := range slices.Backward(names) {
		if filepath.Ext(name) == segmentExtension {
			return errors.Join(err, d.follow(filepath.Join(walDir, name)))
		}
	}
	return err
}

// Unpin closes what Pin has opened. The pinned directories cannot be used afterwards.
func (d *Pinned) Unpin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range d.dirs {
		_ = dir.Close() // opened read-only
	}
	_ = d.newest.Close() // opened read-only
}

// follow opens the segment at path, and records it as the newest segment. If the open fails, no segment is tracked
// until the next call.
func (d *Pinned) follow(path string) error {
	file, err := d.open(path, os.O_RDONLY)
	d.mu.Lock()
	previous := d.newest
	d.newest = file
	d.mu.Unlock()
	_ = previous.Close() // opened read-only
	return err
}

// Misplaced returns the path of the newest WAL segment if the file at that path is missing, or is not the open segment.
// It returns "" if the segment is in place, or if that cannot be determined.
func (d *Pinned) Misplaced() string {
	file := d.newestSegment()
	if file == nil {
		return ""
	}
	atPath, pathErr := os.Stat(file.Name())
	// file.Stat fails if follow has closed file for a newer segment. The old segment may then have been purged.
	open, err := file.Stat()
	gone := errors.Is(pathErr, fs.ErrNotExist) || errors.Is(pathErr, unix.ENOTDIR)
	if err == nil && (gone || pathErr == nil && !os.SameFile(atPath, open)) {
		return file.Name()
	}
	return ""
}

func (d *Pinned) newestSegment() *os.File {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.newest
}

// newestDeleted reports whether the newest WAL segment has been deleted from the pinned directory, wherever that
// directory is now.
func (d *Pinned) newestDeleted() bool {
	file := d.newestSegment()
	if file == nil {
		return false
	}
	err := d.at("stat", file.Name(), func(dir int, name string) error {
		return unix.Fstatat(dir, name, new(unix.Stat_t), 0)
	})
	return errors.Is(err, fs.ErrNotExist)
}

func (d *Pinned) pinned(dir string) *os.File {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.dirs[filepath.Clean(dir)]
}

// at runs a system call on path. If path is one of the directories that Pin holds open, or is directly inside one, call
// gets that directory's descriptor and a name relative to it. Otherwise call gets AT_FDCWD and path.
func (d *Pinned) at(operation, path string, call func(dir int, name string) error) error {
	dir := d.pinned(path)
	name := "."
	if dir == nil {
		dir = d.pinned(filepath.Dir(path))
		name = filepath.Base(path)
	}
	var err error
	if dir == nil {
		err = retryInterrupted(func() error { return call(unix.AT_FDCWD, path) })
	} else {
		err = withDescriptor(dir, func(fd int) error { return call(fd, name) })
	}
	if err != nil {
		return &fs.PathError{Op: operation, Path: path, Err: err}
	}
	return nil
}

// withDescriptor runs call with the file's descriptor, which cannot be closed and reused until call returns.
func withDescriptor(file *os.File, call func(fd int) error) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	err = raw.Control(func(fd uintptr) {
		callErr = retryInterrupted(func() error { return call(int(fd)) })
	})
	if err != nil {
		return err
	}
	return callErr
}

func (d *Pinned) open(path string, flags int) (file *os.File, err error) {
	err = d.at("open", path, func(dir int, name string) error {
		fd, err := unix.Openat(dir, name, flags|unix.O_CLOEXEC, fileMode)
		if err == nil {
			file = os.NewFile(uintptr(fd), path)
		}
		return err
	})
	return file, err
}

// fullIfDeleted adds ENOSPC to the error of a write that has failed because the WAL or snapshot directory, which Pin
// holds open, is being deleted. Full then returns true for the error, so the member handles it like a full disk.
func (d *Pinned) fullIfDeleted(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) && d.pinned(filepath.Dir(path)) != nil {
		return fmt.Errorf("%w, which counts as %w", err, unix.ENOSPC)
	}
	return err
}

// Open implements Disk.
func (d *Pinned) Open(path string) (File, error) {
	file, err := d.open(path, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	return &osFile{File: file}, nil
}

// Create implements Disk.
func (d *Pinned) Create(path string) (File, error) {
	file, err := d.open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return nil, d.fullIfDeleted(path, err)
	}
	return &osFile{File: file}, nil
}

// Rename implements Disk. If a new segment was deleted together with the rest of the WAL before it could be renamed,
// Rename reports success. An error would end the process, which may hold the only remaining copy of the data.
func (d *Pinned) Rename(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) || d.pinned(filepath.Dir(from)) == nil {
		return d.osDisk.Rename(from, to)
	}
	err := d.at("rename", from, func(dir int, name string) error {
		return unix.Renameat(dir, name, dir, filepath.Base(to))
	})
	switch {
	case filepath.Ext(to) != segmentExtension:
		return d.fullIfDeleted(from, err)
	case err == nil && !d.newestDeleted(): // keep tracking a deleted segment, so that Misplaced reports the loss
		_ = d.follow(to) // the rename has succeeded in any case
	case errors.Is(err, fs.ErrNotExist) && d.newestDeleted():
		return nil
	}
	return err
}

// Remove implements Disk. In a pinned directory it removes only files.
func (d *Pinned) Remove(path string) error {
	if d.pinned(filepath.Dir(path)) == nil {
		return d.osDisk.Remove(path)
	}
	return d.at("remove", path, func(dir int, name string) error { return unix.Unlinkat(dir, name, 0) })
}

// List implements Disk.
func (d *Pinned) List(dir string) ([]string, error) {
	file, err := d.open(dir, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	names, err := file.Readdirnames(-1)
	slices.Sort(names)
	return names, err
}

// MakeDir implements Disk. It does nothing for a pinned directory, so it does not recreate one that was moved or
// deleted.
func (d *Pinned) MakeDir(dir string) error {
	if d.pinned(dir) != nil {
		return nil
	}
	return d.osDisk.MakeDir(dir)
}

// SyncDir implements Disk.
func (d *Pinned) SyncDir(dir string, point Point) error {
	file := d.pinned(dir)
	if file == nil {
		return d.osDisk.SyncDir(dir, point)
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("sync directory (%s): %w", point, err)
	}
	return nil
}
