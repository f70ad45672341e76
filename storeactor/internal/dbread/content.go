package dbread

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// HashContent checks f, closes it, and returns a hash of what a restore keeps of it: the revision, the keys that exist
// at that revision, the leases' IDs, the alarms and the state of authentication.
//
// Snapshots that different members took of one state have the same hash. So it leaves out the history, which members
// compact at their own pace, the time that leases have left, and the position in the log.
//
// The IDs of a restored cluster follow from it. If it changes, members that two releases have restored from one file
// no longer form a cluster.
func HashContent(f *os.File) (sum []byte, err error) {
	keys := NewLoader()
	err = boltfile.Inspect(f, "", keys, func(view dbfile.FileView, _ boltfile.Condition) (err error) {
		sum, err = hashContent(view, keys)
		return err
	})
	return sum, dbfile.WithFinding(f.Name(), err)
}

func hashContent(view dbfile.FileView, keys boltfile.Loader) ([]byte, error) {
	r := &Buckets{View: view}
	if err := r.Read(); err != nil {
		return nil, err
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "auth %t %d\n", r.AuthEnabled, r.AuthRevision)
	for _, lease := range r.Leases {
		fmt.Fprintf(sum, "lease %d\n", lease.ID)
	}
	for _, alarm := range r.Alarms {
		fmt.Fprintf(sum, "alarm %d %d\n", alarm.Member, alarm.Type)
	}
	last, err := writeLiveKeys(sum, view, keys)
	fmt.Fprintf(sum, "revision %d\n", max(last, r.Scheduled, r.Finished, 1))
	return sum.Sum(nil), err
}

// writeLiveKeys writes the newest record of each key that exists, and returns the highest revision of all records.
func writeLiveKeys(w io.Writer, view dbfile.FileView, keys boltfile.Loader) (last proto.Revision, err error) {
	var (
		key, record []byte
		newest      proto.Version
		exists      bool
		failed      error
	)
	write := func() {
		if exists && failed == nil {
			record, _, failed = view.Append(record[:0], proto.BucketKey, schema.AppendVersionKey(nil, newest))
			fmt.Fprintf(w, "key %d\n", len(record))
			_, _ = w.Write(record) // a hash does not fail
		}
	}
	err = EachKeyRecord(view, keys, func(r *KeyRecord) {
		if string(r.Key) != string(key) {
			write()
			key = append(key[:0], r.Key...)
		}
		newest = r.Version
		exists = !r.Tombstone && len(r.Key) > 0 // the empty key is the mark of an earlier bump
		last = max(last, r.Version.Main)
	})
	write()
	return last, cmp.Or(err, failed)
}
