package boltfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Condition describes a database that has passed the checks of Inspect.
type Condition struct {
	// TornHeader reports that one of the two meta pages is invalid, as after a crash during a commit.
	TornHeader bool
	// Verified reports that the checksum stored in the database (the seal) matches all its records.
	Verified bool

	walk *walk
}

// Inspect checks the pages, buckets and checksums of the database in f, without writing to it. During the check, it
// passes each record of the key bucket to records. If the check succeeds, it calls read with a view of the database.
// Inspect always closes f.
//
// evidence is the Evidence of a proto.Finding, the record of corruption found earlier in this database, or "". Inspect
// fails as long as that corruption may still be present.
func Inspect(f *os.File, evidence string, records Records, read func(dbfile.FileView, Condition) error) (err error) {
	defer f.Close()
	w, err := checkFile(f, records, checkOptions{evidence: evidence})
	if err != nil {
		return err
	}
	for i, b := range w.buckets {
		if !b.exists {
			return missingBucket(dbfile.Buckets[i])
		}
	}
	_, metas, err := newestBoltMeta(f, math.MaxInt64)
	if err != nil {
		return err
	}
	file, err := openDescriptor(f, bbolt.Options{ReadOnly: true, Timeout: lockWaitDefault, PageSize: int(w.meta.pageSize)})
	if err != nil {
		return describeOpenError(f.Name(), err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	view, err := file.View()
	if err != nil {
		return err
	}
	defer view.Release()
	return read(view, Condition{TornHeader: metas < 2, Verified: w.verified(), walk: w})
}

// ReadMapped calls read with the memory-mapped bytes of a database file. The argument of must be the view that Inspect
// has passed to its callback. The offsets that Inspect has passed to Records are positions in these bytes, which are
// valid only until read returns. If read touches a page that cannot be read from disk, it is aborted, and ReadMapped
// returns an error.
func ReadMapped(of dbfile.FileView, read func(file []byte) error) error {
	v, ok := of.(*view)
	if !ok {
		return errors.New("the database is not a bbolt file")
	}
	return v.read(proto.BucketKey, func(bucket int) error { return read(v.trees[bucket].mapped) })
}

// InspectView checks the pages and checksums of an open database, as of the commit that the given view sees. It passes
// each record of the key bucket to records.
func InspectView(of dbfile.FileView, records Records) error {
	v, ok := of.(*view)
	if !ok {
		return errors.New("the snapshot is not a bbolt file")
	}
	pages, err := v.Image()
	if err != nil {
		return err
	}
	w, err := walkOf(pages, pages.Size(), records)
	if err == nil {
		err = w.run(chooseAll)
	}
	if err == nil {
		err = cmp.Or(w.workers[0].checkFreelist(), w.compareSums(v.manifest.sums, v.manifest.records, chooseAll))
	}
	if err == nil {
		err = w.checkSeal()
	}
	return v.of.noteDamage(err)
}

// Rewrite deletes all records from the buckets in empty, and then applies puts. It does both in one commit, which also
// updates the database's stored checksum (the seal). The database at path must have passed Inspect.
func Rewrite(path string, empty []proto.Bucket, puts []proto.BucketWrite) error {
	f, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return err
	}
	defer f.Close()
	w, err := checkPages(f, nil)
	if err != nil {
		return err
	}
	return w.rewrite(f, empty, puts)
}

// RewriteInspected is a faster Rewrite for a private copy of a database. found must be the result of Inspect for that
// copy, and the file must not have changed since. RewriteInspected reuses the walk of Inspect instead of reading all
// pages again. For a large file it first stores a freelist, so that bbolt does not read all pages to build one.
func RewriteInspected(path string, found Condition, empty []proto.Bucket, puts []proto.BucketWrite) error {
	f, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return err
	}
	defer f.Close()
	w := found.walk
	w.file = f
	// If the file had a newer commit than the walk has seen, a freelist built from the walk would destroy that commit.
	if meta, _, err := newestBoltMeta(f, math.MaxInt64); err != nil || meta.record != w.meta.record {
		return cmp.Or(err, fmt.Errorf("%s has changed since it was checked", path))
	}
	if w.worthStoringFreelist() {
		if err := w.storeFreelist(path, Options{}); err != nil {
			return err
		}
	}
	return w.rewrite(f, empty, puts)
}

// rewrite empties the buckets in empty and applies puts, in one commit to f. f must be the file that w has walked.
// rewrite closes f.
func (w *walk) rewrite(f *os.File, empty []proto.Bucket, puts []proto.BucketWrite) (err error) {
	file, err := openDescriptor(f, bbolt.Options{
		Timeout: lockWaitDefault, NoFreelistSync: true, PageSize: int(w.meta.pageSize),
	})
	if err != nil {
		return describeOpenError(f.Name(), err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	file.generation.committed = w.manifest()
	deletions, err := deletionsOf(file, empty)
	if err != nil {
		return err
	}
	return dbfile.Commit(file.Begin, append(deletions, puts...)...)
}

// deletionsOf returns the writes that delete every record in the given buckets.
func deletionsOf(file *File, buckets []proto.Bucket) (writes []proto.BucketWrite, err error) {
	view, err := file.View()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	for _, name := range buckets {
		err := view.Scan(name, nil, nil, func(key, _ []byte) bool {
			writes = append(writes, proto.BucketWrite{Bucket: name, Key: bytes.Clone(key), Delete: true})
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return writes, nil
}
