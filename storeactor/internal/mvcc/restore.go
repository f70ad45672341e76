package mvcc

import (
	"encoding/binary"
	"fmt"

	"github.com/rs/zerolog"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

// Restored is everything a start reads from the file, and the read handle that belongs to it. Restore makes
// it; Spawn takes it over, with the handle's one reference.
type Restored struct {
	dbread.Buckets
	// Keys is what the index builder made of the key bucket.
	Keys *RestoredKeys
	// Sizes are those of what was read.
	Sizes dbfile.FileSizes
}

// Revision returns the main revision of the last record.
func (k *RestoredKeys) Revision() proto.Revision { return k.revision }

// Restore reads everything a start needs out of the file, written by us or by etcd 3.4 or later. cacheBytes bounds
// the values that are kept in memory later; 0 is the default. On success the caller owns the read handle in the answer.
// A file without auth revision gets revision 1, as etcd does at its start.
func Restore(file dbfile.File, cacheBytes int64) (*Restored, error) {
	f, onDisk := file.(*boltfile.File)
	if !onDisk {
		return restore(file, nil, cacheBytes)
	}
	r, err := restore(file, f.TakeLoader(), cacheBytes)
	if err != nil {
		return nil, dbfile.WithFinding(f.Path(), fmt.Errorf("read %s: %w", f.Path(), err))
	}
	return r, nil
}

func restore(file dbfile.File, keys boltfile.Loader, cacheBytes int64) (*Restored, error) {
	if err := writeAuthRevision(file); err != nil {
		return nil, err
	}
	view, err := file.View()
	if err != nil {
		return nil, err
	}
	r := &Restored{View: view, Sizes: file.Sizes()}
	if err := r.read(keys, cacheBytes); err != nil {
		view.Release()
		return nil, err
	}
	return r, nil
}

// writeAuthRevision writes the first auth revision, in a commit of its own that is skipped when there is one.
func writeAuthRevision(file dbfile.File) error {
	view, err := file.View()
	if err != nil {
		return err
	}
	_, found, err := view.Append(nil, proto.BucketAuth, schema.AuthRevisionKey)
	view.Release()
	if err != nil || found {
		return err
	}
	first := binary.BigEndian.AppendUint64(nil, 1)
	return dbfile.Commit(file.Begin,
		proto.BucketWrite{Bucket: proto.BucketAuth, Key: schema.AuthRevisionKey, Value: first})
}

// read fills everything in. keys has the key bucket already, unless it is nil. Leases come before keys, because a key's
// lease is attached while the index is finished.
func (r *Restored) read(keys boltfile.Loader, cacheBytes int64) error {
	if err := r.Buckets.Read(); err != nil {
		return err
	}
	builder := newIndexBuilder(cacheBytes)
	if err := dbread.EachKeyRecord(r.View, keys, builder.add); err != nil {
		return err
	}
	r.Keys = builder.finish(r.Leases)
	return nil
}

// RestoredRevision is the store's revision: a compaction may have deleted the last record.
func RestoredRevision(r *Restored) proto.Revision {
	return max(r.Keys.revision, r.Scheduled, r.Finished, 1)
}

// WarnOfUnsoundKeys logs what the index builder found wrong.
func WarnOfUnsoundKeys(log zerolog.Logger, k *RestoredKeys) {
	if k.unknownLeases > 0 {
		log.Error().Int("keys-with-unknown-lease", k.unknownLeases).
			Msg("the restored keys are not all sound")
	}
}
