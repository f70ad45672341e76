package boltfile

import (
	"fmt"
	"time"

	"go.etcd.io/bbolt"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
)

// editsMax is how many changes to the key bucket (checksum.Edit) a write transaction collects before it applies them to
// the in-memory table of that bucket's record checksums. The limit saves memory, because an entry of the table is only
// a third of the size of an edit.
const editsMax = 32 << 10

// Begin implements dbfile.File.
func (f *File) Begin() (dbfile.FileWrite, error) {
	if err := f.txs.BeginWrite(); err != nil {
		return nil, err
	}
	f.loaded = nil
	var tx *bbolt.Tx
	err := f.raiseTransaction()
	if err == nil {
		tx, err = f.generation.begin(true)
	}
	if err != nil {
		f.txs.EndWrite()
		return nil, fmt.Errorf("begin a write transaction on %s: %w", f.path, f.named(f.noteDamage(err)))
	}
	last := f.lastManifest()
	w := &writeTx{file: f, tx: tx, manifest: last.at(uint64(tx.ID()))}
	err = f.guard(f.generation, func() (err error) {
		if w.buckets, w.trees, err = openBuckets(tx); err != nil {
			return err
		}
		return last.checkRoot(uint64(tx.ID()-1), &w.buckets)
	})
	if err != nil {
		w.Rollback()
		return nil, err
	}
	// The key bucket is ordered by revision, and revisions only grow. So no record is ever inserted into a page after that
	// page has been split, and pages can be filled almost completely. The same holds for the pages that a compaction
	// merges.
	w.buckets[keyBucket].FillPercent = revisionFillPercent
	w.deleter = deleter{ours: cursor{tree: &w.trees[keyBucket]}, theirs: w.buckets[keyBucket].Cursor()}
	return w, nil
}

// lastManifest returns the manifest of the last commit.
func (f *File) lastManifest() *manifest {
	f.txs.Lock()
	defer f.txs.Unlock()
	return f.generation.committed
}

// writeTx is dbfile.FileWrite over bbolt.
type writeTx struct {
	file    *File
	tx      *bbolt.Tx
	buckets [bucketCount]*bbolt.Bucket
	trees   [bucketCount]tree // the buckets' trees at the last commit, without this transaction's changes
	// manifest describes the commit that this transaction will make, except for the changes to the key bucket that are
	// still waiting in edits.
	manifest *manifest
	edits    []checksum.Edit
	written  bool
	// deleter speeds up a series of deletions in the key bucket.
	deleter deleter
}

// Put implements dbfile.FileWrite.
func (w *writeTx) Put(bucket proto.Bucket, key, value []byte) error {
	edit := checksum.Edit{CRC: checksum.Of(key, value)}
	if value == nil {
		value = []byte{} // with a nil value, bbolt's Get could not tell the record from a missing record
	}
	if err := w.change(bucket, key, edit, func(b *bbolt.Bucket) error { return b.Put(key, value) }); err != nil {
		return fmt.Errorf("put %x into bucket %s: %w", key, bucket, err)
	}
	if index, found := appliedIndex(bucketNumber(bucket), key, value); found {
		w.manifest.index = index
	}
	return nil
}

// Delete implements dbfile.FileWrite.
func (w *writeTx) Delete(bucket proto.Bucket, key []byte) error {
	edit := checksum.Edit{Delete: true}
	if err := w.change(bucket, key, edit, func(b *bbolt.Bucket) error { return b.Delete(key) }); err != nil {
		return fmt.Errorf("delete %x from bucket %s: %w", key, bucket, err)
	}
	return nil
}

// change puts or deletes one record by calling write, and updates the checksums. For the key bucket, the checksum of
// the replaced record normally comes from manifest.records, a table in memory. For any other bucket, change computes
// that checksum from the record in the file. If that record is corrupt, the bucket's sum of checksums stays wrong, so
// the next check still finds the corruption.
func (w *writeTx) change(name proto.Bucket, key []byte, edit checksum.Edit, write func(*bbolt.Bucket) error) error {
	bucket := bucketNumber(name)
	if bucket < 0 {
		actors.Must(false, "file %s has no bucket %s", w.file.path, name)
	}
	inTable := false
	if bucket == keyBucket && w.manifest.records != nil {
		edit.Position, inTable = checksum.PositionOf(key)
	}
	var replaced checksum.Sum
	err := w.file.guard(w.file.generation, func() error {
		if inTable && edit.Delete {
			if deleted, err := w.deleter.tryDelete(key); deleted || err != nil {
				return err
			}
		} else if bucket == keyBucket {
			w.deleter.ended = true
		}
		// Check the pages on the way to the key before bbolt follows them. bbolt changes no branch page before the commit, so
		// it will take the same path.
		if _, err := w.trees[bucket].get(key); err != nil {
			return err
		}
		if !inTable {
			if old := w.buckets[bucket].Get(key); old != nil {
				replaced = checksum.Of(key, old).Term()
			}
		}
		return write(w.buckets[bucket])
	})
	if err != nil {
		return err
	}
	w.written = true
	if inTable {
		w.edits = append(w.edits, edit)
		if len(w.edits) == editsMax {
			w.applyEdits()
		}
		return nil
	}
	if bucket == keyBucket {
		w.applyEdits()
		w.manifest.records = nil
	}
	w.manifest.sums[bucket] -= replaced
	if !edit.Delete {
		w.manifest.sums[bucket] += edit.CRC.Term()
	}
	return nil
}

func (w *writeTx) applyEdits() {
	records, added := w.manifest.records.With(w.edits)
	w.manifest.records = records
	w.manifest.sums[keyBucket] += added
	w.edits = nil
}

// commit stores the transaction's checksums and commits it. If the transaction has written nothing, commit writes only
// a meta page. The purpose of such an empty commit is to release freed pages for reuse, so it must not fail on a full
// disk or wait for bbolt to map a larger file.
func (w *writeTx) commit() error {
	f := w.file
	if !w.written {
		_ = w.tx.Rollback() // bbolt has already released the freed pages when the transaction began
		return f.commitHeader(w.manifest)
	}
	w.applyEdits()
	if err := f.guard(f.generation, func() error { return w.manifest.store(&w.buckets) }); err != nil {
		return err
	}
	f.txs.Lock()
	f.generation.committing = w.manifest
	f.txs.Unlock()
	if err := f.guard(f.generation, w.tx.Commit); err != nil {
		return err
	}
	f.txs.Lock()
	f.generation.committed = w.manifest
	f.txs.Unlock()
	return nil
}

// Commit implements dbfile.FileWrite.
func (w *writeTx) Commit() (dbfile.CommitStats, error) {
	start := time.Now()
	db := w.file.generation.db
	before := db.Stats().TxStats
	if err := w.commit(); err != nil {
		w.Rollback() // if bbolt has panicked, it has not rolled back
		return dbfile.CommitStats{}, fmt.Errorf("commit to %s: %w", w.file.path, w.file.named(describeWriteError(err)))
	}
	w.file.txs.EndWrite()
	after := db.Stats().TxStats
	stats := dbfile.CommitStats{
		Total:     time.Since(start),
		Rebalance: after.GetRebalanceTime() - before.GetRebalanceTime(),
		Spill:     after.GetSpillTime() - before.GetSpillTime(),
		Write:     after.GetWriteTime() - before.GetWriteTime(),
	}
	if err := w.file.measure(); err != nil {
		return dbfile.CommitStats{}, fmt.Errorf("measure %s: %w", w.file.path, w.file.named(err))
	}
	// If the file has outgrown its mapping, bbolt has mapped it again with a size of its own choice. Update the size of
	// the mapping that NeedsRemap compares with.
	if total := w.file.Sizes().Total; total >= w.file.address {
		w.file.address = mappedBytes(total + 1)
	}
	return stats, nil
}

// Rollback implements dbfile.FileWrite. A stale page can lead bbolt to free a page that it has just allocated. bbolt
// then panics in the rollback too, and never releases its write lock. Rollback catches that panic and records it.
func (w *writeTx) Rollback() {
	g := w.file.generation
	err := catchFaults(func() error {
		_ = w.tx.Rollback() // fails only if the transaction has ended already
		return nil
	}, g.explainFault)
	if err != nil {
		g.writeLocked.Store(true)
		_ = w.file.noteDamage(err) // not returned, because the caller is already handling an error
	}
	w.file.txs.EndWrite()
}
