//go:build long

package damage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

// This tests the method: a reader of backups that showed the checker too little would let any file pass.
func TestDamage_NoticesAWrongBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, 1)
	s.start()
	s.stopLoad()
	s.awaitCall("save a snapshot", s.members[0], s.download)
	sound, err := os.ReadFile(filepath.Join(s.dir, "downloaded.db"))
	must(t, err)

	// headKey is the first record of each revision.
	remove := func(b *bbolt.Bucket, key []byte) error { return b.Delete(key) }
	rename := func(b *bbolt.Bucket, key []byte) error {
		return b.Put(key, bytes.Replace(b.Get(key), []byte(headKey), []byte("heap"), 1))
	}
	const compacted = 6
	s.compacted.Store(compacted)
	for _, c := range []struct {
		name     string
		revision byte
		edit     func(*bbolt.Bucket, []byte) error
		wrong    bool
	}{
		{"a compacted version is missing", compacted - 1, remove, false},
		{"a version at the compaction is missing", compacted, remove, true},
		{"a later version is missing", compacted + 1, remove, true},
		{"a compacted version has changed", compacted - 1, rename, true},
	} {
		path := filepath.Join(t.TempDir(), "edited.db")
		must(t, os.WriteFile(path, sound, 0o600))
		db, err := bbolt.Open(path, 0o600, nil)
		must(t, err)
		key := []byte{7: c.revision, 8: '_', 16: 0}
		err = db.Update(func(tx *bbolt.Tx) error { return c.edit(tx.Bucket([]byte("key")), key) })
		must(t, errors.Join(err, db.Close()))

		before := len(s.calls.Check().Violations)
		_, err = s.readBackup(path, c.name)
		must(t, err)
		if result := s.calls.Check(); len(result.Violations) > before != c.wrong {
			t.Errorf("%s: %d violations before, and then %v: %v", c.name, before, result, result.Err())
		}
	}
}
