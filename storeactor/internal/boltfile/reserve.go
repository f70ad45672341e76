package boltfile

import (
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

// HoldReserve implements dbfile.Reserver.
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

// ReleaseReserve implements dbfile.Reserver.
func (f *File) ReleaseReserve() { f.reserve.shrinkTo(dbfile.CopyReserveBytes) }

// ReleaseReserveForCopy implements dbfile.Reserver.
func (f *File) ReleaseReserveForCopy() { f.reserve.shrinkTo(0) }

func (r *reserve) shrinkTo(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes = min(bytes, r.bytes); r.file != nil && r.file.Truncate(bytes) == nil {
		r.bytes = bytes
		_ = r.file.Sync() // a journal may hold the blocks until it commits
	}
}

func (r *reserve) held() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes
}

func (r *reserve) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_ = r.file.Close() // it holds no data
	}
	r.file, r.bytes, r.closed = nil, 0, true
}
