package snapshot

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// tombstoneKeyBytes is the length of a tombstone's key in bbolt's key bucket: a 17-byte revision and a marker byte.
const tombstoneKeyBytes = 18

// digest holds the figures that "etcdutl snapshot status" prints.
type digest struct {
	// Keys counts the keys that exist at the backup's revision.
	Keys int `json:"keys"`
	// Hash is the CRC32-C of every bucket's name, keys and values.
	Hash uint32 `json:"hash"`

	// lastRevision is the revision of the newest record, or 0. usedBytes is the size of the database up to its last page.
	lastRevision, usedBytes int64
	// storageVersion is empty for a database from before etcd 3.6.
	storageVersion string
}

// readDigest reads every record of the database at path to compute its digest. It holds the names of all keys in
// memory. The caller must have verified the file, because bbolt does not check its pages for corruption.
func readDigest(ctx context.Context, path string) (digest, error) {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return digest{}, err
	}
	defer func() { _ = db.Close() }()
	sum, live := crc32.New(crc32.MakeTable(crc32.Castagnoli)), map[string]struct{}{}
	var d digest
	err = db.View(func(tx *bbolt.Tx) error {
		d = describeDatabase(tx)
		return tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
			sum.Write(name)
			return bucket.ForEach(func(key, value []byte) error {
				sum.Write(key)
				sum.Write(value)
				if string(name) != string(proto.BucketKey) || len(value) == 0 { // --bump-revision leaves an empty record
					return nil
				}
				var kv mvccpb.KeyValue
				if err := protobuf.Unmarshal(value, &kv); err != nil {
					return err
				}
				if len(key) == tombstoneKeyBytes {
					delete(live, string(kv.Key))
				} else {
					live[string(kv.Key)] = struct{}{}
				}
				return ctx.Err()
			})
		})
	})
	d.Keys = len(live)
	d.Hash = sum.Sum32()
	return d, err
}

// describeDatabase returns the figures that need no pass over the records.
func describeDatabase(tx *bbolt.Tx) digest {
	d := digest{usedBytes: tx.Size()}
	if meta := tx.Bucket([]byte(proto.BucketMeta)); meta != nil {
		d.storageVersion = string(meta.Get([]byte("storageVersion")))
	}
	if keys := tx.Bucket([]byte(proto.BucketKey)); keys != nil {
		if last, _ := keys.Cursor().Last(); last != nil {
			d.lastRevision = int64(binary.BigEndian.Uint64(last))
		}
	}
	return d
}
