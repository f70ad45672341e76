package boltfile

import (
	"bytes"

	"go.etcd.io/bbolt"
)

// deleter speeds up a transaction that only deletes records of one bucket, in ascending order, as a compaction does.
//
// A deletion normally takes two searches from the root: one with this package's cursor, which checks the path, and
// one with bbolt's cursor. Old versions mostly lie side by side, so the deleter keeps both cursors, and just moves
// them to the next record. This package's cursor always moves first, because bbolt's cursor must not enter an
// unchecked page.
type deleter struct {
	ours   cursor
	theirs *bbolt.Cursor
	// last is the key that was deleted last, and leaf its page.
	last []byte
	leaf uint64
	// inStep means that bbolt's cursor reads the committed page, as d.ours does. That is not so after a search in a leaf
	// that this transaction has already changed. bbolt's cursor then reads the changed records, and would skip one
	// record after each deletion.
	inStep bool
	// ended means that the deleter cannot be used for the rest of the transaction. Any other write to the bucket sets
	// it.
	ended bool
}

// tryDelete deletes the record with the given key, if it can do so the fast way. Otherwise it returns false, for this
// call and for the rest of the transaction, and the caller must delete the record normally.
func (d *deleter) tryDelete(key []byte) (deleted bool, _ error) {
	if d.ended || bytes.Compare(key, d.last) <= 0 || !d.moveTo(key) {
		d.ended = true
		return false, nil
	}
	d.last = append(d.last[:0], key...)
	d.leaf = d.ours.leaf()
	return true, d.theirs.Delete()
}

// moveTo moves this package's cursor and bbolt's cursor to key, and reports whether both have found it. It ignores
// corruption that it meets: the transaction may not need the next page at all, and the caller then falls back on a
// normal deletion, which checks the key's own path.
func (d *deleter) moveTo(key []byte) bool {
	if d.inStep {
		if next, _ := d.ours.next(); bytes.Equal(next, key) {
			next, _ = d.theirs.Next()
			return bytes.Equal(next, key)
		}
	}
	if found, _ := d.ours.seek(key); !bytes.Equal(found, key) {
		return false
	}
	d.inStep = d.last == nil || d.ours.leaf() != d.leaf
	found, _ := d.theirs.Seek(key)
	return bytes.Equal(found, key)
}
