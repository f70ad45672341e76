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

// Condition is what the check of a sound database has found.
type Condition struct {
	// TornHeader reports that one of the two meta pages is invalid, as after a crash during a commit.
	TornHeader bool
	// Verified reports that checksums cover all records.
	Verified bool

	walk *walk
}

// Inspect checks the pages, buckets and checksums of the database in f, passes its key bucket to records, calls read
// with a view of it, and closes f. It writes nothing. evidence is that of an earlier finding, or "".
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

// ReadMapped calls read with the bytes of the database that Inspect has a view of. The offsets that Records got are
// positions in those bytes, which are valid only during the call. A page that cannot be read ends read with an error.
func ReadMapped(of dbfile.FileView, read func(file []byte) error) error {
	v, ok := of.(*view)
	if !ok {
		return errors.New("the database is not a bbolt file")
	}
	return v.read(proto.BucketKey, func(bucket int) error { return read(v.trees[bucket].mapped) })
}

// InspectView checks the commit that a view of an open database sees, and passes its key bucket to records.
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

// Rewrite empties some buckets and then stores records, in one sealed commit. The database must have passed Inspect.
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

// RewriteInspected is Rewrite for a private copy that has not changed since Inspect found it in that condition. It
// does not read the pages again, and stores the freelist first, so that bbolt does not read them either.
func RewriteInspected(path string, found Condition, empty []proto.Bucket, puts []proto.BucketWrite) error {
	f, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return err
	}
	defer f.Close()
	w := found.walk
	w.file = f
	// A freelist for an older commit would destroy the newest.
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

// rewrite commits to f, which has the database that was walked, and closes f.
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

// deletionsOf returns the writes that empty some buckets.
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
