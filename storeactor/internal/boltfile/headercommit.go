package boltfile

import (
	"errors"
	"fmt"

	"troupe/storeactor/internal/dbfile"
)

// sealedTransactionMin is the lowest transaction number of a commit that stores a seal (the digest of all checksums),
// unless a full disk has kept raiseTransaction from raising the number. A seal includes the number of the transaction
// that wrote it, which shows whether troupe made the last commit.
//
// `bbolt compact` copies the seal, but numbers the copy's transactions from 2 again. If those numbers could reach the
// seal's number, another program's commit would look like troupe's, and its changes would look like corruption.
const sealedTransactionMin = 1 << 31

// raiseTransaction makes the next commit's transaction number at least sealedTransactionMin, and higher than the
// number in the stored seal.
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

// commitHeader makes a commit that changes no record, by writing only a meta page. Writing a new seal (the digest of
// all checksums, with the transaction number) would need disk space. So if the old seal matches the records, the meta
// page records instead that this seal is still valid. bbolt must have no open write transaction.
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
	f.txs.Lock() // so that no view begins on a half-written meta page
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
