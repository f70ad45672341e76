package boltfile

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// prefetchBytesMax is the kernel's default limit for one request to read ahead. It drops the rest of a longer one.
const prefetchBytesMax = 128 << 10

// prefetch starts to read a part of a file into the page cache, and does not wait for it.
func prefetch(f *os.File, from, to int64) {
	for ; from < to; from += prefetchBytesMax {
		_ = unix.Fadvise(int(f.Fd()), from, min(to-from, prefetchBytesMax), unix.FADV_WILLNEED)
	}
}

// populate maps pages as if they were read, but returns an error where a read would fault.
func populate(address, bytes uintptr) error {
	if _, _, errno := unix.Syscall(unix.SYS_MADVISE, address, bytes, unix.MADV_POPULATE_READ); errno != 0 {
		return os.NewSyscallError("madvise", errno)
	}
	return nil
}

// majorFaults returns how many page faults of this process have waited for a disk.
func majorFaults() int64 {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // fails only for bad arguments
	return int64(usage.Majflt)                   //nolint:unconvert // it has 32 bits on some processors
}

// syncData syncs the data of a file without its timestamps.
func syncData(file *os.File) error { return syscall.Fdatasync(int(file.Fd())) }

// isLastReference reports whether a file has no name left and nobody else has it open or mapped. The kernel grants a
// write lease only to the sole user. Network and overlay file systems do not know all users, so only ext4 and XFS
// are trusted.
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

// reopen opens a file again, even if it is unlinked. Unlike a duplicate, the result shares nothing with f, so
// isLastReference sees the duplicates and mappings of f.
func reopen(f *os.File) (*os.File, error) { return os.OpenFile(descriptorPath(f), os.O_RDWR, 0) }

// reopenDirect opens a file again, for reads that bypass the page cache.
func reopenDirect(f *os.File, options Options) (*os.File, error) {
	return options.openFile()(descriptorPath(f), os.O_RDONLY|unix.O_DIRECT, 0)
}
