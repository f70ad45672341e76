package boltfile

import (
	"os"
	"syscall"
)

// mmapFlags asks the kernel to read the file ahead when it is mapped: a start walks all of it anyway, and bbolt
// tells the kernel to expect random access, which would make that walk one disk read per page.
const mmapFlags = syscall.MAP_POPULATE

// mapForReading maps the first size bytes of a file with read-ahead. The data is nil if that fails.
func mapForReading(f *os.File, size int64) (data []byte, unmap func()) {
	data, err := syscall.Mmap(int(f.Fd()), 0, int(size), syscall.PROT_READ, syscall.MAP_SHARED|mmapFlags)
	if err != nil {
		return nil, func() {}
	}
	return data, func() { _ = syscall.Munmap(data) }
}

// syncData syncs the data of a file without its timestamps.
func syncData(file *os.File) error { return syscall.Fdatasync(int(file.Fd())) }
