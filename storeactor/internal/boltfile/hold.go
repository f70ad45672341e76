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
	return func() { _ = f.dropHold() } // an error would belong to a Close that has returned
}

// dropHold ends a hold, and closes the database if Close has been called and no hold is left.
func (f *File) dropHold() error {
	f.txs.Lock()
	f.holds--
	last, current := f.txs.Closed && f.holds == 0, f.generation
	f.txs.Unlock()
	if !last {
		return nil
	}
	f.reserve.close()
	if current.writeLocked.Load() { // the mapping stays, and would keep the file's lock
		return errors.Join(syscall.Flock(int(current.file.Fd()), syscall.LOCK_UN), current.file.Close())
	}
	return current.db.Close()
}
