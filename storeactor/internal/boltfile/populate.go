package boltfile

import "os"

// As in etcd, a database's pages are mapped into memory in advance only when the database is opened. The kubelet
// counts mapped pages as a pod's working set, and evicts pods by that figure. So pages that are written later are
// mapped only when somebody reads them.

// populateStepBytes is how much one system call maps. It is limited because the call holds a lock on the address
// space, and the Go heap cannot grow without that lock.
const populateStepBytes = 4 << 20

// populates reports whether a database of the given size is mapped in advance. It is false if o.Locked is set,
// because locking the database in memory maps it anyway.
func (o Options) populates(size int64) bool {
	return o.CacheBytes != nil && !o.Locked && size <= o.CacheBytes()
}

// populateChecked maps the pages of a database that has just been checked, while they are still in the page cache. It
// does nothing unless Options.populates allows it. It also does nothing if more than a quarter of the pages are free,
// because the check skipped those, and the start must not wait to read them. Errors are ignored: reads work without the
// mapping, and report a failing disk themselves.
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

// mappingToPopulate returns the address of the database's mapping if its pages are to be mapped in advance, and
// otherwise 0.
func (g *generation) mappingToPopulate(options Options) uintptr {
	info, err := g.file.Stat()
	if err != nil || !options.populates(info.Size()) {
		return 0
	}
	return g.mapping.Load()
}

// keepCached maps the pages from first up to end, which the check has just read, into memory. It does nothing unless
// the database is to be mapped in advance (w.mapping is set). Checking a large file takes so long that the kernel might
// otherwise evict the pages before the file is opened, and the start would read them twice.
func (w *walk) keepCached(first, end uint64) {
	if w.mapping == 0 {
		return
	}
	size := uintptr(w.meta.pageSize)
	from := uintptr(first) * size
	from -= from % uintptr(os.Getpagesize())
	_ = populate(w.mapping+from, uintptr(end)*size-from) // the check works without the mapping
}
