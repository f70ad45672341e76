//go:build unix

package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"

	"golang.org/x/sys/unix"
)

// Modes of what the log creates; etcd's.
const (
	fileMode = 0o600
	dirMode  = 0o700
)

// OS gives the operating system's file system.
func OS() Disk { return osDisk{} }

type osDisk struct{}

func (osDisk) Open(path string) (File, error) { return openFile(path, os.O_RDWR) }

func (osDisk) Create(path string) (File, error) {
	return openFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}

func openFile(path string, flags int) (File, error) {
	f, err := os.OpenFile(path, flags, fileMode)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osDisk) Rename(from, to string) error { return os.Rename(from, to) }

func (osDisk) Remove(path string) error { return os.Remove(path) }

func (osDisk) RemoveAll(path string) error { return os.RemoveAll(path) }

func (osDisk) List(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	sort.Strings(names)
	return names, nil
}

func (d osDisk) MakeDir(dir string) error {
	info, err := os.Stat(dir)
	if err == nil {
		if !info.IsDir() {
			return fmt.Errorf("%s: %w", dir, unix.ENOTDIR)
		}
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := d.MakeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.SyncDir(parent, makeDir)
}

func (osDisk) SyncDir(dir string, point Point) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync directory (%s): %w", point, err)
	}
	return nil
}

// osFile is a file of the operating system.
type osFile struct {
	*os.File
	// renamed is the path that the file has got since it was opened, or "".
	renamed string
}

// Renamed makes later errors name the file's new path.
func (o *osFile) Renamed(path string) { o.renamed = path }

func (o *osFile) Name() string { return cmp.Or(o.renamed, o.File.Name()) }

// named corrects the path in an error of package os, which knows only the one that was opened.
func (o *osFile) named(err error) error {
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		return o.failed(failure.Op, failure.Err)
	}
	return err
}

func (o *osFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := o.File.ReadAt(p, offset)
	return n, o.named(err)
}

func (o *osFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := o.File.WriteAt(p, offset)
	return n, o.named(err)
}

func (o *osFile) Truncate(size int64) error { return o.named(o.File.Truncate(size)) }

func (o *osFile) Close() error { return o.named(o.File.Close()) }

// failed names the file in the error of a system call.
func (o *osFile) failed(call string, err error) error {
	return &fs.PathError{Op: call, Path: o.Name(), Err: err}
}

func (o *osFile) Size() (int64, error) {
	info, err := o.Stat()
	if err != nil {
		return 0, o.named(err)
	}
	return info.Size(), nil
}

func (o *osFile) Lock() error {
	if o.lockedByEtcd() {
		return fmt.Errorf("%w: %s", ErrLocked, o.Name())
	}
	err := retryInterrupted(func() error { return unix.Flock(int(o.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s", ErrLocked, o.Name())
	}
	if err != nil {
		return o.failed("lock", err)
	}
	o.lockAgainstEtcd()
	return nil
}

// retryInterrupted repeats a system call that a signal broke off; Go's runtime preempts by signals.
func retryInterrupted(call func() error) error {
	for {
		err := call()
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
