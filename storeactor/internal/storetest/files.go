package storetest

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
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
)

// OpenTestFile opens a bbolt file in a directory of its own, with a small address space that all but one test stay
// below.
func OpenTestFile(t testing.TB, options boltfile.Options) dbfile.File {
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

// Dump gives all records of a view as text, for comparisons.
func Dump(view dbfile.FileView) (string, error) {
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

// FilesBeside lists the other files in the directory of path.
func FilesBeside(t *testing.T, path string) []string {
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

// StoredVersions lists the versions in the key bucket of the file, tombstones with a t.
func StoredVersions(view dbfile.FileView) []string {
	var all []string
	_ = view.Scan(proto.BucketKey, nil, nil, func(key, record []byte) bool {
		v, tombstone, _ := schema.ParseVersionKey(key)
		all = append(all, VersionText(v, tombstone)+"="+string(schema.KeyOfRecord(record)))
		return true
	})
	return all
}

// FileWith makes a model file that holds the records.
func FileWith(t *testing.T, writes ...proto.BucketWrite) *modelfile.ModelFile {
	t.Helper()
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	NoError(t, dbfile.Commit(file.Begin, writes...))
	return file
}
