package boltfile

import (
	"errors"
	"os"

	"troupe/storeactor/internal/dbfile"
)

// Install implements dbfile.Installer. The snapshot is opened, and thereby locked, before the rename, so that no other
// process ever finds the database unlocked.
func (f *File) Install(path string, check func(dbfile.File) error) error {
	if _, err := os.Stat(path); err != nil { // bbolt would create it
		return err
	}
	received, err := openChecked(path, f.options, f.newLoader, "")
	if err != nil {
		return f.noteDamage(err) // the snapshot was sound when it arrived
	}
	if err := check(received); err != nil {
		return errors.Join(err, received.Close())
	}
	if _, err := (&replacement{File: received, of: f}).rename(); err != nil {
		return errors.Join(err, received.Close())
	}
	return nil
}
