package mvcc

import (
	"bytes"
	"iter"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Prefetch reads the pages of some versions together, if the database does not seem to be cached. One after the other,
// each record would wait for the disk once per page, and hold a processor meanwhile.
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

// FileOf returns the handle through which a view reads the database.
func FileOf(v *View) dbfile.FileView { return v.file }
