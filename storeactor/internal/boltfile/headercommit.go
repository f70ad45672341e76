package boltfile

import (
	"errors"
	"fmt"

	"troupe/storeactor/internal/dbfile"
)

// sealedTransactionMin is the lowest number of a commit that stores a seal. `bbolt compact` copies the seal, but counts
// the copy's transactions from 2 again. If that count could meet the seal's number, another program's commit would look
// like ours, and its changes like damage.
const sealedTransactionMin = 1 << 31

// raiseTransaction makes the next commit's number at least sealedTransactionMin, and higher than the stored seal's.
func (f *File) raiseTransaction() error {
	last := f.lastManifest()
	if last.transaction >= sealedTransactionMin {
		return nil
	}
	even := max(sealedTransactionMin, last.seal.transaction()+2) &^ 1
	err := f.commitHeader(last.at(even + (last.transaction+1)%2)) // the meta pages must still alternate
	if errors.Is(describeWriteError(err), dbfile.ErrDiskFull) {
		return nil // the next transaction tries again
	}
	return err
}

// commitHeader makes a commit that changes no record, by writing only a meta page. It needs no disk space, unlike a new
// seal. Instead the meta page says that the old seal still holds. bbolt must have no write transaction.
func (f *File) commitHeader(next *manifest) error {
	g := f.generation
	last := f.lastManifest()
	meta, valid, err := newestBoltMeta(g.file, 2*g.pageSize)
	if err == nil && (valid == 0 || meta.transaction != last.transaction) {
		err = lostCommit(last.transaction)
	}
	if err != nil {
		return f.noteDamage(err)
	}
	meta.transaction = next.transaction
	if next.seal.covers(&next.sums) {
		meta.sealHoldsIn = next.transaction
	}
	f.txs.Lock() // no view begins on a half-written page
	err = f.Damage()
	if err == nil {
		g.committing = next
		_, err = g.file.WriteAt(meta.encode())
	}
	f.txs.Unlock()
	if err != nil {
		return err
	}
	if !g.db.NoSync {
		if err := syncData(g.file); err != nil {
			return fmt.Errorf("sync: %w", err)
		}
	}
	f.txs.Lock()
	g.committed = next
	f.txs.Unlock()
	return nil
}
