package storeactor

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/storetest"
)

func explainsDamage(err error, path string) bool {
	return errors.Is(err, ErrFileDamaged) && strings.Contains(err.Error(), path)
}

// Each page is zeroed in turn. A free page or one of the two meta pages may be lost without harm.
func TestBoltFile_AZeroedPageIsExplainedAndLeftAlone(t *testing.T) {
	s := newBoltStore(t, Config{})
	s.fill("k", 100, 500)
	s.sum()
	whole, err := os.ReadFile(s.path)
	storetest.NoError(t, err)
	whole = whole[:s.file.Sizes().Total]
	size, refused := os.Getpagesize(), 0
	for page := range len(whole) / size {
		content, path := bytes.Clone(whole), filepath.Join(t.TempDir(), "db")
		clear(content[page*size:][:size])
		storetest.NoError(t, os.WriteFile(path, content, 0o600))
		f, err := OpenBoltFile(path, BoltOptions{NoSync: true})
		if err == nil {
			storetest.NoError(t, f.Close())
			continue
		}
		refused++
		if page < 2 || !explainsDamage(err, path) {
			t.Errorf("page %d: %v", page, err)
		}
		if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, content) {
			t.Errorf("page %d: the database was changed (%v)", page, err)
		}
	}
	if refused == 0 {
		t.Error("no damage was found")
	}
}

func TestRestore_ADamagedRecordIsExplained(t *testing.T) {
	f := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
	putRecords(t, f.Begin, 1)
	if _, err := Restore(f, 0); !explainsDamage(err, f.(*boltfile.File).Path()) {
		t.Error(err)
	}
}

// The database is large enough for a start to store its freelist.
func TestRestore_ADamagedRecordLeavesALargeDatabaseAlone(t *testing.T) {
	for _, bucket := range []proto.Bucket{proto.BucketKey, proto.BucketLease} {
		path := filepath.Join(t.TempDir(), "db")
		f, err := OpenBoltFile(path, BoltOptions{NoSync: true})
		storetest.NoError(t, err)
		r, err := Restore(f, 0)
		storetest.NoError(t, err)
		storetest.NoError(t, r.Put(f, proto.BucketWrite{Bucket: bucket, Key: []byte("bad"), Value: make([]byte, 17<<20)}))
		storetest.NoError(t, f.Close())
		before, err := os.ReadFile(path)
		storetest.NoError(t, err)
		f, err = OpenBoltFile(path, BoltOptions{NoSync: true})
		storetest.NoError(t, err)
		if _, err := Restore(f, 0); !explainsDamage(err, path) {
			t.Errorf("bucket %s: %v", bucket, err)
		}
		storetest.NoError(t, f.Close())
		if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, before) {
			t.Errorf("bucket %s: the database was changed (%v)", bucket, err)
		}
	}
}

func TestInspectSnapshot_ADamagedRecordComesWithARemedy(t *testing.T) {
	f := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
	putRecords(t, f.Begin, 1)
	storetest.NoError(t, f.Close())
	_, err := InspectSnapshot(f.(*boltfile.File).Path())
	if !errors.Is(err, ErrFileDamaged) || !strings.Contains(err.Error(), "move-leader") {
		t.Error(err)
	}
}

// putRecords commits n records of 1,000 bytes to the key bucket. They are not valid revisions.
func putRecords(t *testing.T, begin func() (FileWrite, error), n int) {
	t.Helper()
	w, err := begin()
	storetest.NoError(t, err)
	for i := range n {
		storetest.NoError(t, w.Put(proto.BucketKey, fmt.Appendf(nil, "%08d", i), make([]byte, 1000)))
	}
	_, err = w.Commit()
	storetest.NoError(t, err)
}
