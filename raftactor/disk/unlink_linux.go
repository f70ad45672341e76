package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// Unlink implements Disk.
func (osDisk) Unlink(path string) (File, error) { return new(Pinned).Unlink(path) }

// Unlink implements Disk.
func (d *Pinned) Unlink(path string) (File, error) {
	// Without O_NONBLOCK, the open would block while another process holds a file lease (F_SETLEASE) on the file.
	file, err := d.open(path, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK)
	if err != nil {
		return nil, d.Remove(path)
	}
	err = d.Remove(path)
	if err != nil || !isLastReference(file) {
		_ = file.Close() // nothing was written to file
		return nil, err
	}
	return &osFile{File: file}, nil
}

// isLastReference reports whether f has no links left, and nobody else has the file open or mapped. It tests the latter
// by taking a write lease, which the kernel grants only to a file's sole user. Network and overlay file systems cannot
// track all users, so the result is true only on ext4 and XFS. The store's boltfile package uses the same rule.
func isLastReference(f *os.File) bool {
	var stat unix.Stat_t
	var fs unix.Statfs_t
	if unix.Fstat(int(f.Fd()), &stat) != nil || stat.Nlink != 0 || unix.Fstatfs(int(f.Fd()), &fs) != nil {
		return false
	}
	if fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return false
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
