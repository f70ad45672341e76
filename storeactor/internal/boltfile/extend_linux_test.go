package boltfile

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func commitWrites(t *testing.T, file dbfile.File, writes []proto.BucketWrite) {
	t.Helper()
	tx, err := file.Begin()
	noError(t, err)
	for _, w := range writes {
		if w.Delete {
			noError(t, tx.Delete(w.Bucket, w.Key))
		} else {
			noError(t, tx.Put(w.Bucket, w.Key, w.Value))
		}
	}
	_, err = tx.Commit()
	noError(t, err)
}

func dumpAll(t *testing.T, file dbfile.File) string {
	t.Helper()
	view, err := file.View()
	noError(t, err)
	defer view.Release()
	var text strings.Builder
	for _, bucket := range dbfile.Buckets {
		noError(t, view.Scan(bucket, nil, nil, func(key, value []byte) bool {
			fmt.Fprintf(&text, "%s %x=%x\n", bucket, key, value)
			return true
		}))
	}
	return text.String()
}

// openImage saves an image, runs bbolt's own check on it, and opens it.
func openImage(t *testing.T, image io.Reader) dbfile.File {
	t.Helper()
	content, err := io.ReadAll(image)
	noError(t, err)
	path := filepath.Join(t.TempDir(), "db")
	noError(t, os.WriteFile(path, content, 0o600))
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	noError(t, err)
	noError(t, db.View(func(tx *bbolt.Tx) error { return <-tx.Check() }))
	noError(t, db.Close())
	return openUntilEnd(t, path)
}

func openUntilEnd(t *testing.T, path string) dbfile.File {
	t.Helper()
	file, err := Open(path, Options{NoSync: true, AddressBytes: 64 << 20})
	noError(t, err)
	t.Cleanup(func() { noError(t, file.Close()) })
	return file
}

// The database grows from inline buckets to trees of three levels, with overflow pages and free pages.
func TestImageWith_EqualsACommitOfTheWrites(t *testing.T) {
	random, file := rand.New(rand.NewPCG(1, 2)), openUntilEnd(t, filepath.Join(t.TempDir(), "db"))
	key := func(n int) []byte { return binary.BigEndian.AppendUint64(make([]byte, 200), uint64(n)) }
	last := 0
	for _, count := range []int{0, 1, 3, 30, 600, 1, 300} {
		var writes []proto.BucketWrite
		for range count {
			last++
			writes = append(writes,
				proto.BucketWrite{Bucket: proto.BucketKey, Key: key(last), Value: make([]byte, 1<<random.IntN(14))},
				proto.BucketWrite{Bucket: proto.BucketLease, Key: key(random.IntN(400)), Value: key(last)},
				proto.BucketWrite{Bucket: proto.BucketLease, Key: key(random.IntN(400)), Delete: true})
		}
		view, err := file.View()
		noError(t, err)
		image, err := view.(dbfile.Extendable).ImageWith(writes)
		noError(t, err)
		commitWrites(t, file, writes)
		if dumpAll(t, openImage(t, image)) != dumpAll(t, file) {
			t.Fatalf("the image with %d more keys differs from the database", count)
		}
		view.Release()
		commitWrites(t, file, []proto.BucketWrite{{Bucket: proto.BucketKey, Key: key(last / 2), Delete: true}})
	}
}
