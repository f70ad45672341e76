package boltfile

import (
	"math"
	"os"
	"sync"

	"troupe/storeactor/internal/dbfile"
)

// reserveStepBytes is how much of the disk reserve is allocated at a time. Allocating in steps gets at least a part of
// the reserve on a nearly full disk.
const reserveStepBytes = 256 << 10

// reserve is disk space that is set apart for a compaction or a defragmentation on a full disk. The space is held by an
// unlinked file, so no file appears in the data directory. The zero value holds no space.
type reserve struct {
	mu     sync.Mutex
	file   *os.File
	bytes  int64
	closed bool
}

// DiskFree implements dbfile.Disk.
func (f *File) DiskFree() int64 { return freeBytes(f.path, false) }

// DiskObtainable implements dbfile.Disk.
func (f *File) DiskObtainable() int64 {
	free := freeBytes(f.path, os.Geteuid() == 0)
	f.reserve.mu.Lock()
	defer f.reserve.mu.Unlock()
	return free + min(f.reserve.bytes, math.MaxInt64-free)
}

// HoldReserve implements dbfile.Disk.
func (f *File) HoldReserve() {
	r := &f.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil && !r.closed && canAllocate {
		r.file, _ = f.createUnlinked() // after an error, the next call of HoldReserve tries again
	}
	const wanted = dbfile.CopyReserveBytes + dbfile.ReserveBytes
	for r.file != nil && r.bytes < wanted && allocate(r.file, r.bytes, reserveStepBytes) == nil {
		r.bytes += reserveStepBytes
	}
}

// ReleaseReserve implements dbfile.Disk.
func (f *File) ReleaseReserve() { f.reserve.shrinkTo(dbfile.CopyReserveBytes) }

// ReleaseReserveForCopy implements dbfile.Disk.
func (f *File) ReleaseReserveForCopy() { f.reserve.shrinkTo(0) }

func (r *reserve) shrinkTo(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	bytes = min(bytes, r.bytes)
	if r.file != nil && r.file.Truncate(bytes) == nil {
		r.bytes = bytes
		_ = r.file.Sync() // a journaling file system may not free the blocks before its journal commits
	}
}

func (r *reserve) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_ = r.file.Close() // an error does not matter, because the file has no data
	}
	r.file, r.bytes, r.closed = nil, 0, true
}
