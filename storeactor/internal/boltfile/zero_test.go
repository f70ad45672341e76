package boltfile

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"troupe/storeactor/internal/dbfile"
)

func TestZeroFreePages_KeepsTheRecordsAndTheirChecksums(t *testing.T) {
	f := withDeletedValues(t)
	for round := range 2 { // the last commit is in either meta page
		want, err := recordsIn(f)
		noError(t, err)
		copied, err := checkedBytes(f)
		noError(t, err)
		for _, content := range [][]byte{bytesOf(t, f), copied} {
			path := fileWith(t, content)
			noError(t, ZeroFreePages(path))
			zeroed, err := os.ReadFile(path)
			noError(t, err)
			wantCleanCopy(t, zeroed, want)
			w, err := walkOf(bytes.NewReader(zeroed), int64(len(zeroed)), nil)
			noError(t, err)
			noError(t, w.checkAll())
			if !w.verified() || !w.sealedIn(w.meta.transaction) {
				t.Error("the checksums no longer vouch for the records")
			}
		}
		churn(t, f, 6+round)
	}
}

func TestZeroFreePages_LeavesADamagedFileAlone(t *testing.T) {
	content := bytes.ReplaceAll(bytesOf(t, withDeletedValues(t)), []byte("r=5"), []byte("r=6"))
	path := fileWith(t, content)
	if err := ZeroFreePages(path); !errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("got %v", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, content) {
		t.Errorf("the file has changed: %v", err)
	}
}
