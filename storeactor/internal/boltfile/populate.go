package boltfile

import (
	"os"

	"troupe/storeactor/internal/dbfile"
)

// populateStepBytes is how much one call maps. It holds a lock of the address space, which the heap needs to grow.
const populateStepBytes = 4 << 20

var _ dbfile.Populator = (*File)(nil)

// populated is the start of one mapping whose pages have been mapped.
type populated struct {
	address uintptr
	bytes   int64
}

// populatedBytes starts at 0 again when bbolt has moved its mapping.
func (g *generation) populatedBytes() int64 {
	p := g.populated.Load()
	if p == nil || p.address != g.mapping.Load() {
		return 0
	}
	return p.bytes
}

// Unpopulated implements dbfile.Populator.
func (f *File) Unpopulated() bool {
	size := f.Sizes().Total
	f.txs.Lock()
	done := f.generation.populatedBytes()
	f.txs.Unlock()
	return size-done >= populateStepBytes && f.options.populates(size)
}

// populates reports whether a database of that size is mapped in advance. Locking it does that anyway.
func (o Options) populates(size int64) bool {
	return o.CacheBytes != nil && !o.Locked && size <= o.CacheBytes()
}

// Populate implements dbfile.Populator. Each step has its own view, which keeps the mapping in place.
func (f *File) Populate() error {
	v, err := f.beginView()
	if err != nil {
		return err
	}
	defer v.Release()
	if !v.Enter() {
		return dbfile.ErrViewCutOff
	}
	defer v.Leave()
	address := v.tx.DB().Info().Data
	from := v.generation.populatedBytes()
	to := from + populateStepBytes
	if to > v.tx.Size() { // a smaller database has replaced the one that was asked about
		return nil
	}
	prefetch(v.file, from, to) // bbolt has turned the kernel's own read-ahead off
	if err := populate(address+uintptr(from), populateStepBytes); err != nil {
		return err
	}
	v.generation.populated.Store(&populated{address: address, bytes: to})
	return nil
}

// populateChecked maps a database that has just been checked, while that has left it cached. The check skips free
// pages, and the start must not wait for many of those. Such a database is left to its owner, as after a failure.
func (f *File) populateChecked() {
	if sizes := f.Sizes(); sizes.InUse < sizes.Total/4*3 {
		return
	}
	for f.Unpopulated() {
		if f.Populate() != nil {
			return
		}
	}
}

// mappingToPopulate returns the address of a file that fits into memory, and otherwise 0.
func (g *generation) mappingToPopulate(options Options) uintptr {
	info, err := g.file.Stat()
	if err != nil || !options.populates(info.Size()) {
		return 0
	}
	return g.mapping.Load()
}

// keepCached maps pages that a check has read. Checking a large file takes so long that the kernel may otherwise drop
// them before it is opened, and the start would read them twice.
func (w *walk) keepCached(first, end uint64) {
	if w.mapping == 0 {
		return
	}
	size := uintptr(w.meta.pageSize)
	from := uintptr(first) * size
	from -= from % uintptr(os.Getpagesize())
	_ = populate(w.mapping+from, uintptr(end)*size-from) // the check does not depend on it
}
