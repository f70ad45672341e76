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

// editsMax bounds the edits that wait for the table of checksums, where they take a third of the memory.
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
	// Revisions only grow, so nothing is inserted into a page once it has been split, and it may be filled. That also
	// holds for the pages that a compaction merges.
	w.buckets[keyBucket].FillPercent = revisionFillPercent
	w.deleter = deleter{ours: cursor{tree: &w.trees[keyBucket]}, theirs: w.buckets[keyBucket].Cursor()}
	return w, nil
}

// lastManifest describes the last commit.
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
	trees   [bucketCount]tree // as of the last commit
	// manifest describes the coming commit, except for the edits to the key bucket.
	manifest *manifest
	edits    []checksum.Edit
	written  bool
	// deleter is that of the key bucket.
	deleter deleter
}

// Put implements dbfile.FileWrite.
func (w *writeTx) Put(bucket proto.Bucket, key, value []byte) error {
	edit := checksum.Edit{CRC: checksum.Of(key, value)}
	if value == nil {
		value = []byte{} // or bbolt's Get would not tell it from a missing record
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

// change writes one record and accounts for it. Outside the key bucket it subtracts the old record as the file has it.
// If that is damaged, the sum stays wrong, and the next check finds it.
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
		// bbolt changes no branch before the commit, so it takes this very path.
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

// commit seals the transaction and commits it. An empty commit exists to release pages, so it must not fail on a full
// disk or wait for a larger mapping. It therefore writes only a meta page.
func (w *writeTx) commit() error {
	f := w.file
	if !w.written {
		_ = w.tx.Rollback() // beginning it has released the pages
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
		w.Rollback() // bbolt has not done that if it panicked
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
	// A commit that had to map the file again did so in steps of bbolt's choice; the bound moves with it.
	if total := w.file.Sizes().Total; total >= w.file.address {
		w.file.address = mappedBytes(total + 1)
	}
	return stats, nil
}

// Rollback implements dbfile.FileWrite. If a stale page has led bbolt to free a page that it had just allocated, bbolt
// panics here too, and keeps its write lock.
func (w *writeTx) Rollback() {
	g := w.file.generation
	err := catchFaults(func() error {
		_ = w.tx.Rollback() // it may have ended already
		return nil
	}, g.explainFault)
	if err != nil {
		g.writeLocked.Store(true)
		_ = w.file.noteDamage(err) // the caller has an error already
	}
	w.file.txs.EndWrite()
}
