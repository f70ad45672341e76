//go:build unix

package disk

import (
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// ReadOnly returns a Disk for the operating system's file system that rejects every change. It opens only regular
// files. Its file locks are shared locks, so they exclude a running member but not other readers.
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

// Lock takes a shared lock, and fails only if another process holds an exclusive lock. It succeeds on a file system
// that has no locks, because no member can be running there.
func (r *readOnlyFile) Lock() error {
	err := retryInterrupted(func() error { return unix.Flock(int(r.Fd()), unix.LOCK_SH|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s", ErrLocked, r.Name())
	}
	return nil
}
