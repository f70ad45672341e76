package boltfile

import (
	"fmt"
	"os"

	"troupe/storeactor/internal/dbfile"
)

// etcd's tools void the seal even if they change no record, and operators try them on a database that was refused. So
// a start that refuses records notes their sums beside the database, and those records stay refused.

const refusalSuffix = ".refused"

// refusal is the content of the note about the records that a finished walk has read.
func (w *walk) refusal() string { return fmt.Sprintf("%x\n", w.sums()) }

// checkRefusal fails if a start has refused the same records.
func (w *walk) checkRefusal() error {
	note, _ := os.ReadFile(w.file.Name() + refusalSuffix) // there is usually none
	return w.checkEvidence(string(note))
}

func (w *walk) checkEvidence(evidence string) error {
	if evidence != w.refusal() || w.verified() {
		return nil
	}
	return fmt.Errorf("%w: its records did not match their checksums at an earlier start, and the program that has "+
		"written to it since has not mended them", dbfile.ErrDamaged)
}
