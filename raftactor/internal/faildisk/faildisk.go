// Package faildisk lets tests fail the reads of a simulated disk.
package faildisk

import (
	"io/fs"
	"syscall"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

// Disk is a simulated disk on which the calls that change nothing can fail with EIO.
type Disk struct {
	*disktest.Disk
	// Fails is asked before each such call.
	Fails func() bool
}

type failingFile struct {
	disk.File
	disk Disk
	name string
}

func failing[T []string | int | int64 | disk.Identity](d Disk, name string,
	call func() (T, error)) (none T, _ error) {
	if d.Fails() {
		return none, &fs.PathError{Op: "read", Path: name, Err: syscall.EIO}
	}
	return call()
}

// Open implements disk.Disk.
func (d Disk) Open(name string) (disk.File, error) {
	if d.Fails() {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EIO}
	}
	file, err := d.Disk.Open(name)
	return failingFile{file, d, name}, err
}

// List implements disk.Disk.
func (d Disk) List(dir string) ([]string, error) {
	return failing(d, dir, func() ([]string, error) { return d.Disk.List(dir) })
}

func (f failingFile) ReadAt(p []byte, offset int64) (int, error) {
	return failing(f.disk, f.name, func() (int, error) { return f.File.ReadAt(p, offset) })
}

func (f failingFile) Size() (int64, error) { return failing(f.disk, f.name, f.File.Size) }

func (f failingFile) Identity() (disk.Identity, error) {
	return failing(f.disk, f.name, f.File.Identity)
}
