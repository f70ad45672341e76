package boltfile

import "os"

// A database is mapped in advance only when it is opened, as in etcd. The kubelet counts mapped pages as the working
// set, and evicts by that. So the pages that are written later are mapped by whoever reads them.

// populateStepBytes is how much one call maps. It holds a lock of the address space, which the heap needs to grow.
const populateStepBytes = 4 << 20

// populates reports whether a database of that size is mapped in advance. Locking it does that anyway.
func (o Options) populates(size int64) bool {
	return o.CacheBytes != nil && !o.Locked && size <= o.CacheBytes()
}

// populateChecked maps a database that has just been checked, while that has left it cached. The check skips free
// pages, and the start must not wait for many of those. Reads work without it, and report a failing disk themselves.
func (f *File) populateChecked() {
	sizes := f.Sizes()
	if !f.options.populates(sizes.Total) || sizes.InUse < sizes.Total/4*3 {
		return
	}
	address := f.generation.db.Info().Data
	for from := int64(0); from+populateStepBytes <= sizes.Total; from += populateStepBytes {
		prefetch(f.generation.file, from, from+populateStepBytes) // bbolt has turned the kernel's own read-ahead off
		if populate(address+uintptr(from), populateStepBytes) != nil {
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
