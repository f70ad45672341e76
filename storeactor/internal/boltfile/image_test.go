package boltfile

import (
	"bytes"
	"errors"
	"testing"
	"testing/iotest"

	"troupe/storeactor/internal/dbfile"
)

func TestImage_EqualsWhatBboltWrites(t *testing.T) {
	f := openTestFile(t, Options{NoSync: true})
	putRecords(t, f.Begin, 5)
	opened, err := f.View()
	noError(t, err)
	v := opened.(*view)
	image, err := v.Image()
	noError(t, err)
	for range 3 { // overwrites both meta pages
		putRecords(t, f.Begin, 20)
	}
	var want bytes.Buffer
	_, err = v.tx.WriteTo(&want)
	noError(t, err)
	noError(t, iotest.TestReader(image, want.Bytes()))
	v.Release()
	if _, err := image.ReadAt(make([]byte, 1), 0); !errors.Is(err, dbfile.ErrViewCutOff) {
		t.Errorf("read after release: %v", err)
	}
}
