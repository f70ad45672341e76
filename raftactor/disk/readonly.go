//go:build unix

package disk

import (
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// ReadOnly returns the operating system's file system with every change refused. It opens only regular files. Its
// locks are shared: they exclude a running member, but not other readers.
func ReadOnly() Disk { return readOnlyDisk{} }

type readOnlyDisk struct{}

func (readOnlyDisk) Create(string) (File, error)       { return nil, unix.EROFS }
func (readOnlyDisk) Rename(string, string) error       { return unix.EROFS }
func (readOnlyDisk) Remove(string) error               { return unix.EROFS }
func (readOnlyDisk) RemoveAll(string) error            { return unix.EROFS }
func (readOnlyDisk) MakeDir(string) error              { return unix.EROFS }
func (readOnlyDisk) SyncDir(string, Point) error       { return unix.EROFS }
func (readOnlyDisk) Unlink(string) (File, error)       { return nil, unix.EROFS }
func (readOnlyDisk) FreeBytes(string) int64            { return math.MaxInt64 }
func (readOnlyDisk) Usage(string) Usage                { return Usage{} }
func (readOnlyDisk) List(dir string) ([]string, error) { return osDisk{}.List(dir) }

func (readOnlyDisk) Open(path string) (File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &readOnlyFile{osFile{File: f}}, nil
}

type readOnlyFile struct{ osFile }

// Lock succeeds on a file system without locks, where no member can run.
func (r *readOnlyFile) Lock() error {
	err := retryInterrupted(func() error { return unix.Flock(int(r.Fd()), unix.LOCK_SH|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s", ErrLocked, r.Name())
	}
	return nil
}
