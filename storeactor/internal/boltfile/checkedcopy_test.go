package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

const deletedText = "<deleted>"

// withDeletedValues returns a database in which free pages with deletedText lie between leaves and overflow pages.
func withDeletedValues(t *testing.T) *File {
	t.Helper()
	f := openTestFile(t, smallFile)
	var deletions []proto.BucketWrite
	for round := range 6 {
		churn(t, f, round)
		for _, bucket := range []proto.Bucket{proto.BucketKey, proto.BucketLease} {
			w := proto.BucketWrite{Bucket: bucket, Key: revisionKey(1000 + round)}
			w.Value = bytes.Repeat([]byte(deletedText), 1<<(2*round))
			noError(t, dbfile.Commit(f.Begin, w))
			deletions = append(deletions, proto.BucketWrite{Bucket: bucket, Key: w.Key, Delete: true})
		}
	}
	noError(t, dbfile.Commit(f.Begin, deletions...))
	if !bytes.Contains(bytesOf(t, f), []byte(deletedText)) {
		t.Fatal("the file has no deleted value")
	}
	return f
}

// wantCleanCopy checks a copy with bbolt's own check, and compares its records.
func wantCleanCopy(t *testing.T, copied []byte, want map[string]string) {
	t.Helper()
	if bytes.Contains(copied, []byte(deletedText)) {
		t.Error("the copy has a deleted value")
	}
	path := fileWith(t, copied)
	db, err := bbolt.Open(path, fileMode, &bbolt.Options{ReadOnly: true})
	noError(t, err)
	noError(t, errors.Join(db.View(func(tx *bbolt.Tx) error { return <-tx.Check() }), db.Close()))
	got, err := recordsAt(path)
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("the copy has other records: %v", err)
	}
}

func TestChecked_ZeroesFreePagesInAnyOrderOfReads(t *testing.T) {
	f := withDeletedValues(t)
	want, err := recordsIn(f)
	noError(t, err)
	whole, err := checkedBytes(f)
	noError(t, err)
	wantCleanCopy(t, whole, want)

	v, err := f.openView()
	noError(t, err)
	defer v.Release()
	image, err := v.Image()
	noError(t, err)
	random := rand.New(rand.NewPCG(5, 6))
	for _, size := range []int{100, 4096, 5000, 32 << 10} {
		for _, shuffled := range []bool{false, true} {
			checked, copied := v.Checked(image, image.Size()), make([]byte, image.Size())
			pieces := random.Perm((len(copied) + size - 1) / size)
			if !shuffled {
				slices.Sort(pieces)
			}
			for _, i := range pieces {
				_, err := checked.ReadAt(copied[i*size:min((i+1)*size, len(copied))], int64(i*size))
				noError(t, err)
			}
			if !bytes.Equal(copied, whole) {
				t.Errorf("reads of %d bytes give another copy; shuffled: %t", size, shuffled)
			}
		}
	}
}

func TestChecked_KeepsAStoredFreelistAndZeroesItsPages(t *testing.T) {
	f := withDeletedValues(t)
	want, err := recordsIn(f)
	noError(t, err)
	path := fileWith(t, bytesOf(t, f))
	file, err := os.Open(path)
	noError(t, err)
	w, err := checkPages(file, nil)
	noError(t, err)
	noError(t, errors.Join(w.storeFreelist(path, smallFile), file.Close()))
	listed, err := Open(path, smallFile)
	noError(t, err)
	defer func() { noError(t, listed.Close()) }()
	copied, err := checkedBytes(listed)
	noError(t, err)
	if meta, _, _ := newestBoltMeta(bytes.NewReader(copied), int64(len(copied))); meta.freelist == boltNoFreelist {
		t.Fatal("the copy has no stored freelist")
	}
	wantCleanCopy(t, copied, want)
}

func TestChecked_ZeroesWhatTheWritesOfImageWithHaveFreed(t *testing.T) {
	f := withDeletedValues(t)
	last := proto.BucketWrite{Bucket: proto.BucketLease, Key: []byte("last"), Value: []byte(deletedText)}
	noError(t, dbfile.Commit(f.Begin, last))
	v, err := f.openView()
	noError(t, err)
	defer v.Release()
	writes := []proto.BucketWrite{
		{Bucket: last.Bucket, Key: last.Key, Delete: true},
		{Bucket: proto.BucketKey, Key: revisionKey(2000), Value: bytes.Repeat([]byte("live"), 5000)},
	}
	image, err := v.ImageWith(writes)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the system has no files in memory")
	}
	noError(t, err)
	copied, err := io.ReadAll(io.NewSectionReader(v.Checked(image, image.Size()), 0, image.Size()))
	noError(t, err)
	noError(t, dbfile.Commit(f.Begin, writes...))
	want, err := recordsIn(f)
	noError(t, err)
	wantCleanCopy(t, copied, want)
}

// The header of a page and the children of a branch decide which pages seem free.
func TestChecked_DamageThatHidesALivePageFailsTheCopy(t *testing.T) {
	sound := withDeletedValues(t)
	want, err := recordsIn(sound)
	noError(t, err)
	content, size, failed := bytesOf(t, sound), os.Getpagesize(), 0
	for at := 2 * size; at < len(content); at += size {
		p := boltPage{head: content[at:]}
		if binary.LittleEndian.Uint64(p.head) != uint64(at/size) {
			continue // an overflow page
		}
		faults := map[int]byte{8: p.head[8] ^ boltBranchPage ^ boltLeafPage, 10: p.head[10] - 1, 12: p.head[12] / 2}
		if p.kind() == boltBranchPage {
			faults[boltPageHeader+8] = p.head[boltPageHeader+8] + 1
		}
		for offset, value := range faults {
			f, err := Open(fileWith(t, content), smallFile)
			noError(t, err)
			_, err = f.generation.file.WriteAt([]byte{value}, int64(at+offset))
			noError(t, err)
			if copied, err := checkedBytes(f); errors.Is(err, dbfile.ErrDamaged) {
				failed++
			} else {
				noError(t, err)
				wantCleanCopy(t, copied, want)
			}
			noError(t, f.Close())
		}
	}
	if failed == 0 {
		t.Error("no fault has hit a live page")
	}
}
