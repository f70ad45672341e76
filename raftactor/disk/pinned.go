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

// Pinned is the operating system's file system for a running member. After Pin it reaches the member's directories by
// their descriptors. If they are moved or mounted over, the files in them therefore stay consistent, and nothing is
// written to whatever has taken their path. A deleted directory behaves like a full one, which a member survives.
//
// The zero value is OS.
type Pinned struct {
	osDisk
	mu   sync.Mutex
	dirs map[string]*os.File
	// newest is the WAL segment that is being written, or nil.
	newest *os.File
}

// Pin opens the two directories and the newest segment. No segment may be created meanwhile.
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
		_ = dir.Close() // nothing was written through it
	}
	_ = d.newest.Close() // likewise
}

// follow makes a segment the newest. If it cannot be opened, none is watched until the next.
func (d *Pinned) follow(path string) error {
	file, err := d.open(path, os.O_RDONLY)
	d.mu.Lock()
	previous := d.newest
	d.newest = file
	d.mu.Unlock()
	_ = previous.Close() // nothing was written through it
	return err
}

// Misplaced returns the path of the newest segment if that path leads to another file or to none. It returns "" if the
// segment is in place, and if that cannot be told.
func (d *Pinned) Misplaced() string {
	file := d.newestSegment()
	if file == nil {
		return ""
	}
	atPath, pathErr := os.Stat(file.Name())
	open, err := file.Stat() // fails if another segment has followed, so that this one may have been purged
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

// newestDeleted reports whether the pinned directory, wherever that is now, has lost the newest segment.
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

// at makes a system call with a directory's descriptor and a name relative to it.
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

// withDescriptor keeps the descriptor from being closed and reused during the call.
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

// fullIfDeleted makes Full hold for a write that has failed because a pinned directory is being deleted.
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

// Rename implements Disk. A segment that was deleted with the rest of the WAL needs no name. Failing would end the
// process, and with it what may be the only copy of the data.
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
	case err == nil && !d.newestDeleted(): // a new segment does not make up for a lost one
		_ = d.follow(to) // the segment has its name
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

// MakeDir implements Disk. It does not bring a pinned directory back.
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
