package storeactor

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// openTestFile opens a bbolt file in a directory of its own, with a small address space that all but one test stay
// below.
func openTestFile(t testing.TB, options boltfile.Options) File {
	t.Helper()
	if options.AddressBytes == 0 {
		options.AddressBytes = 64 << 20
	}
	f, err := boltfile.Open(filepath.Join(t.TempDir(), "db"), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// dump gives all records of a view as text, for comparisons.
func dump(view FileView) (string, error) {
	var out bytes.Buffer
	for _, name := range dbfile.Buckets {
		err := view.Scan(name, nil, nil, func(key, value []byte) bool {
			if len(value) > 4096 { // formatting megabytes is slow under the race detector
				value = fmt.Appendf(nil, "%d bytes, SHA-256 %x", len(value), sha256.Sum256(value))
			}
			fmt.Fprintf(&out, "%s %x=%x\n", name, key, value)
			return true
		})
		if err != nil {
			return "", err
		}
	}
	return out.String(), nil
}

// filesBeside lists the other files in the directory of path.
func filesBeside(t *testing.T, path string) []string {
	t.Helper()
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if e.Name() != filepath.Base(path) {
			names = append(names, e.Name())
		}
	}
	return names
}

// storedVersions lists the versions in the key bucket of the file, tombstones with a t.
func storedVersions(view FileView) []string {
	var all []string
	_ = view.Scan(proto.BucketKey, nil, nil, func(key, record []byte) bool {
		v, tombstone, _ := schema.ParseVersionKey(key)
		all = append(all, versionText(v, tombstone)+"="+string(schema.KeyOfRecord(record)))
		return true
	})
	return all
}

// commitWrites puts the writes into the file in one transaction.
func commitWrites(file File, writes []proto.BucketWrite) error {
	w, err := file.Begin()
	if err != nil {
		return err
	}
	for _, one := range writes {
		if one.Delete {
			err = w.Delete(one.Bucket, one.Key)
		} else {
			err = w.Put(one.Bucket, one.Key, one.Value)
		}
		if err != nil {
			return err
		}
	}
	if _, err := w.Commit(); err != nil {
		return err
	}
	return nil
}

// fileWith makes a model file that holds the records.
func fileWith(t *testing.T, writes ...proto.BucketWrite) *ModelFile {
	t.Helper()
	file := NewModelFile(ModelOptions{})
	noError(t, commitWrites(file, writes))
	return file
}
