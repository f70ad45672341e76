package boltfile

import (
	"errors"
	"os"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Install implements dbfile.Installer. The snapshot is opened, and thereby locked, before the rename, so that no other
// process ever finds the database unlocked.
func (f *File) Install(path string, check func(dbfile.File) error) error {
	if _, err := os.Stat(path); err != nil { // bbolt would create a missing file
		return f.noteBadSnapshot(path, err)
	}
	received, err := openChecked(path, f.options, "")
	if err != nil {
		return f.noteBadSnapshot(path, err)
	}
	if err := check(received); err != nil {
		return errors.Join(f.noteBadSnapshot(path, err), received.Close())
	}
	if _, err := (&replacement{File: received, of: f}).rename(); err != nil {
		return errors.Join(err, received.Close())
	}
	return nil
}

// noteBadSnapshot marks the database as failed, as noteDamage does, because of a received snapshot that was intact when
// it arrived and has now failed a check. It clears the Evidence of the error's proto.Finding, by which Open recognizes
// earlier corruption, because the next Open would apply that evidence to the member's database and not to the snapshot.
func (f *File) noteBadSnapshot(path string, err error) error {
	err = dbfile.WithFinding(path, err)
	if finding, found := proto.FindingOf(err); found {
		finding.Evidence = ""
		err = &proto.FindingError{Finding: finding, Err: err}
	}
	return f.noteDamage(err)
}
