package dbfile

// Populator is a File that is read through a memory mapping.
//
// The kernel drops cached pages that nobody has mapped first, on some systems even while memory is free. Compactions
// and hashes then read from the WAL's disk. So a database that fits into memory has all its pages mapped, as in etcd.
// In a larger one that would only push out the pages that are in use.
type Populator interface {
	// Unpopulated reports whether the database fits into memory, and has a step's worth of pages to map.
	Unpopulated() bool
	// Populate maps the next few MiB. Only one goroutine calls it at a time. A failure is no finding of damage.
	Populate() error
}
