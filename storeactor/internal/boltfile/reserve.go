package boltfile

import (
	"math"
	"os"
	"sync"

	"troupe/storeactor/internal/dbfile"
)

// reserveStepBytes is how much of the reserve is allocated at a time, so that a nearly full disk yields a part of it.
const reserveStepBytes = 256 << 10

// reserve is disk space in an unlinked file, which leaves nothing in the data directory. The zero value holds none.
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
		r.file, _ = f.createUnlinked() // the next call tries again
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
		_ = r.file.Sync() // a journal may hold the blocks until it commits
	}
}

func (r *reserve) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_ = r.file.Close() // it holds no data
	}
	r.file, r.bytes, r.closed = nil, 0, true
}
