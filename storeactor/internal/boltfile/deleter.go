package boltfile

import (
	"bytes"

	"go.etcd.io/bbolt"
)

// deleter speeds up a transaction that only deletes records of one bucket, in ascending order, as a compaction does.
//
// A deletion normally takes two searches from the root: ours, which checks the path, and bbolt's. Old versions mostly
// lie side by side, so the deleter keeps both cursors, and moves them to the next record. As always, ours goes first,
// and bbolt's must not enter a page that ours has not checked.
type deleter struct {
	ours   cursor
	theirs *bbolt.Cursor
	// last is the key that was deleted last, and leaf its page.
	last []byte
	leaf uint64
	// inStep says that bbolt's cursor reads the committed page, as ours does. If it has searched a leaf that was changed
	// already, it reads the changed records instead, and would skip one after each deletion.
	inStep bool
	// ended is set by any other write to the bucket.
	ended bool
}

// tryDelete deletes a record. Otherwise it returns false, now and for the rest of the transaction.
func (d *deleter) tryDelete(key []byte) (deleted bool, _ error) {
	if d.ended || bytes.Compare(key, d.last) <= 0 || !d.moveTo(key) {
		d.ended = true
		return false, nil
	}
	d.last = append(d.last[:0], key...)
	d.leaf = d.ours.leaf()
	return true, d.theirs.Delete()
}

// moveTo reports whether both cursors have found the key. It reports no damage: the next page may be none that the
// transaction needs, and the plain deletion checks the key's own path.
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
