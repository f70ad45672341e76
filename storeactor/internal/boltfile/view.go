package boltfile

import (
	"bytes"
	"fmt"
	"os"
	"unsafe"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// scanGateRecords is how many records a scan reads between checks for revocation.
const scanGateRecords = 256

// view is one bbolt read transaction. Goroutines may share it: its meta page and mapped pages do not change, read-only
// buckets cache nothing, and its statistics are atomic. Only the rollback must be exclusive, which the gate ensures.
type view struct {
	dbfile.Gate
	tx      *bbolt.Tx
	file    *os.File
	buckets map[proto.Bucket]*bbolt.Bucket // filled at open, only read afterwards
}

// View implements dbfile.File.
func (f *File) View() (dbfile.FileView, error) {
	v := &view{buckets: make(map[proto.Bucket]*bbolt.Bucket, len(dbfile.Buckets))}
	var g *generation
	err := f.txs.OpenView(&v.Gate, func() (err error) {
		g = f.generation
		if v.tx, err = g.db.Begin(false); err != nil {
			return fmt.Errorf("begin a read transaction on %s: %w", f.path, err)
		}
		g.enter()
		v.file = g.file
		for _, name := range dbfile.Buckets {
			v.buckets[name] = v.tx.Bucket([]byte(name))
		}
		return nil
	}, func() {
		_ = v.tx.Rollback()
		g.leave()
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// OpenViews implements dbfile.File.
func (f *File) OpenViews() int { return f.txs.OpenViews() }

// CutOff implements dbfile.File.
func (f *File) CutOff() { f.txs.CutOff() }

// PrepareRemap implements dbfile.File.
func (f *File) PrepareRemap() { f.txs.PrepareRemap() }

// Append implements dbfile.FileView.
func (v *view) Append(to []byte, bucket proto.Bucket, key []byte) ([]byte, bool, error) {
	if !v.Enter() {
		return to, false, dbfile.ErrViewCutOff
	}
	defer v.Leave()
	b := v.buckets[bucket]
	if b == nil {
		return to, false, nil
	}
	value := b.Get(key)
	if value == nil {
		return to, false, nil
	}
	return append(to, value...), true, nil
}

// ValueSize implements dbfile.FileView.
func (v *view) ValueSize(bucket proto.Bucket, key []byte) (int, bool, error) {
	if !v.Enter() {
		return 0, false, dbfile.ErrViewCutOff
	}
	defer v.Leave()
	b := v.buckets[bucket]
	if b == nil {
		return 0, false, nil
	}
	value := b.Get(key)
	return len(value), value != nil, nil
}

// Scan implements dbfile.FileView.
func (v *view) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	if !v.Enter() {
		return dbfile.ErrViewCutOff
	}
	defer v.Leave()
	b := v.buckets[bucket]
	if b == nil {
		return nil
	}
	c := b.Cursor()
	n := 0
	var ahead readAhead
	mapping := v.tx.DB().Info().Data
	for key, value := c.Seek(from); key != nil; key, value = c.Next() {
		// A long scan must not block CutOff.
		if n++; n%scanGateRecords == 0 && v.Ended() {
			return dbfile.ErrViewCutOff
		}
		if to != nil && bytes.Compare(key, to) >= 0 {
			return nil
		}
		// The records of a small bucket may be a copy outside the mapping.
		if offset := uintptr(unsafe.Pointer(unsafe.SliceData(key))) - mapping; uint64(offset) < uint64(v.tx.Size()) {
			first, end := ahead.next(int64(offset), int64(len(key)+len(value)))
			prefetch(v.file, first, end)
		}
		if !f(key, value) {
			return nil
		}
	}
	return nil
}
