package boltfile

import (
	"math"
	"os"

	"golang.org/x/sys/unix"
)

const canAllocate = true

// allocate allocates disk space for the given byte range of a file.
func allocate(f *os.File, offset, bytes int64) error {
	return unix.Fallocate(int(f.Fd()), 0, offset, bytes)
}

// memoryFile creates an anonymous file in memory. The file takes no disk space, and takes memory only for the parts
// that are written.
func memoryFile() (*os.File, error) {
	const name = "snapshot"
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// freeBytes returns the free space on the file system of path, or math.MaxInt64 if the file system does not report it.
// If asRoot is true, the result includes the blocks that are reserved for the user root.
func freeBytes(path string, asRoot bool) int64 {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil || fs.Blocks == 0 {
		return math.MaxInt64
	}
	blocks := fs.Bavail
	if asRoot {
		blocks = max(blocks, fs.Bfree)
	}
	return int64(min(blocks*uint64(fs.Bsize), math.MaxInt64))
}

// MayCompress reports whether the file system may be compressing the database. That is assumed if the file takes less
// than 90 % of the database's size on the disk. It is always assumed on btrfs, which reports a file's blocks as they
// are before compression.
func (f *File) MayCompress() bool {
	var fs unix.Statfs_t
	if unix.Statfs(f.path, &fs) == nil && uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC {
		return true
	}
	const blockBytes = 512
	var stat unix.Stat_t
	return unix.Stat(f.path, &stat) == nil && stat.Blocks*blockBytes < f.Sizes().Total/10*9
}
