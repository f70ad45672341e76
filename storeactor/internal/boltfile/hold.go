package boltfile

import (
	"errors"
	"syscall"
)

// Hold implements dbfile.Disk.
func (f *File) Hold() (release func()) {
	f.txs.Lock()
	defer f.txs.Unlock()
	if f.txs.Closed {
		return func() {}
	}
	f.holds++
	return func() { _ = f.dropHold() } // the error is from a deferred close, and Close has already returned
}

// dropHold releases one hold, and closes the database if Close has been called and no hold is left.
func (f *File) dropHold() error {
	f.txs.Lock()
	f.holds--
	last, current := f.txs.Closed && f.holds == 0, f.generation
	f.txs.Unlock()
	if !last {
		return nil
	}
	f.reserve.close()
	if current.writeLocked.Load() { // db.Close would block, and the remaining mapping would keep the file locked
		return errors.Join(syscall.Flock(int(current.file.Fd()), syscall.LOCK_UN), current.file.Close())
	}
	return current.db.Close()
}
