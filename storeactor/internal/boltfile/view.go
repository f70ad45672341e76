package boltfile

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"unsafe"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// scanGateRecords is how many records a scan reads between two checks of whether its view has been revoked.
const scanGateRecords = 256

// view is one bbolt read transaction. Several goroutines may use it at once, although bbolt does not promise that: the
// transaction's meta page and mapped pages do not change, read-only buckets cache nothing, and bbolt's statistics are
// atomic. Only the rollback must not overlap with a read, and the embedded Gate ensures that.
type view struct {
	dbfile.Gate
	tx         *bbolt.Tx
	file       *os.File
	of         *File
	generation *generation
	buckets    [bucketCount]*bbolt.Bucket // set when the view is opened, and read-only afterwards
	trees      [bucketCount]tree          // set when the view is opened, and read-only afterwards
	// manifest has the checksums against which the view's reads are checked. It is nil if the database was opened only for
	// an inspection, right after all its pages were checked.
	manifest *manifest
}

// View implements dbfile.File.
func (f *File) View() (dbfile.FileView, error) {
	v, err := f.openView()
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (f *File) openView() (*view, error) {
	v, err := f.beginView()
	return v, f.noteDamage(err)
}

// beginView opens a view. Unlike openView, it does not mark the database as failed after corruption or a failed read,
// and leaves that decision to the caller.
func (f *File) beginView() (*view, error) {
	v := &view{of: f}
	var g *generation
	err := f.txs.OpenView(&v.Gate, func() (err error) {
		g = f.generation
		if v.tx, err = g.begin(false); err != nil {
			return fmt.Errorf("begin a read transaction on %s: %w", f.path, f.named(err))
		}
		g.enter()
		v.file = g.file
		v.generation = g
		v.manifest = g.committed
		if g.committing != nil && g.committing.transaction == uint64(v.tx.ID()) {
			v.manifest = g.committing
		}
		return catchFaults(v.openBuckets, g.explainFault)
	}, func() {
		_ = v.tx.Rollback()
		g.leave()
	})
	if err != nil {
		if v.tx != nil {
			_ = v.tx.Rollback()
			g.leave()
		}
		return nil, err
	}
	return v, nil
}

func (v *view) openBuckets() (err error) {
	v.buckets, v.trees, err = openBuckets(v.tx)
	if err != nil || v.manifest == nil {
		return err
	}
	return v.manifest.checkRoot(uint64(v.tx.ID()), &v.buckets)
}

// OpenViews implements dbfile.File.
func (f *File) OpenViews() int { return f.txs.OpenViews() }

// CutOff implements dbfile.File.
func (f *File) CutOff() { f.txs.CutOff() }

// PrepareRemap implements dbfile.File.
func (f *File) PrepareRemap() { f.txs.PrepareRemap() }

// read calls access with the number of the named bucket, and keeps the view open during the call. If the bucket does
// not exist, read returns nil without calling access.
func (v *view) read(name proto.Bucket, access func(bucket int) error) error {
	if !v.Enter() {
		return cmp.Or(v.of.Damage(), dbfile.ErrViewCutOff)
	}
	defer v.Leave()
	bucket := bucketNumber(name)
	if bucket < 0 || v.buckets[bucket] == nil {
		return nil
	}
	return v.of.guard(v.generation, func() error { return access(bucket) })
}

// Append implements dbfile.FileView.
func (v *view) Append(to []byte, name proto.Bucket, key []byte) (_ []byte, found bool, err error) {
	err = v.read(name, func(bucket int) error {
		value, err := v.trees[bucket].get(key)
		if err != nil {
			return err
		}
		if err := v.checkLookup(bucket, key, value); err != nil {
			return err
		}
		to = append(to, value...)
		found = value != nil
		return nil
	})
	return to, found, err
}

// ValueSize implements dbfile.FileView. It does not read the value, so it does not verify the value's checksum.
func (v *view) ValueSize(name proto.Bucket, key []byte) (size int, found bool, err error) {
	err = v.read(name, func(bucket int) error {
		value, err := v.trees[bucket].get(key)
		size = len(value)
		found = value != nil
		return err
	})
	return size, found, err
}

// Scan implements dbfile.FileView.
func (v *view) Scan(name proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	return v.read(name, func(bucket int) error { return v.scan(bucket, from, to, f) })
}

func (v *view) scan(bucket int, from, to []byte, f func(key, value []byte) bool) error {
	c := cursor{tree: &v.trees[bucket]}
	check := v.checkScan(bucket, from, to)
	n := 0
	var ahead readAhead
	mapping := v.tx.DB().Info().Data
	for key, value := c.seek(from); key != nil; key, value = c.next() {
		// CutOff waits for this call, so a long scan has to notice that its view was revoked.
		if n++; n%scanGateRecords == 0 && v.Ended() {
			return dbfile.ErrViewCutOff
		}
		if to != nil && bytes.Compare(key, to) >= 0 {
			break
		}
		offset := uintptr(unsafe.Pointer(unsafe.SliceData(key))) - mapping
		first, end := ahead.next(int64(offset), int64(len(key)+len(value)))
		prefetch(v.file, first, end)
		if err := check.record(key, value); err != nil {
			return err
		}
		if !f(key, value) {
			return nil
		}
	}
	if c.err != nil {
		return c.err
	}
	return check.end(v, to)
}
