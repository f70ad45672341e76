package mvcc

import (
	"bytes"
	"iter"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Prefetch requests the database pages of the given versions from the disk all at once. It does nothing if the database
// seems to be in the page cache. Without Prefetch, reading each record would wait for the disk once per page, and each
// such page fault would occupy one of Go's processors.
func Prefetch(view dbfile.FileView, versions iter.Seq[proto.Version], deleting bool) {
	file, ok := view.(dbfile.Prefetcher)
	if !ok || !file.Paging() {
		return
	}
	var keys [][]byte
	for v := range versions {
		keys = append(keys, schema.AppendVersionKey(nil, v))
	}
	slices.SortFunc(keys, bytes.Compare)
	file.Prefetch(proto.BucketKey, keys, deleting)
}

// FileOf returns the read transaction through which a view reads the database.
func FileOf(v *View) dbfile.FileView { return v.file }
