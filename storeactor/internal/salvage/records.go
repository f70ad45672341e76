package salvage

import (
	"bytes"
	"math"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

// revisionMax is the highest revision that counts as valid. It is above any real revision, and leaves space below
// math.MaxInt64 for --bump-revision.
const revisionMax = math.MaxInt64 / 4

// versionOf decodes the key of a record of the key bucket. ok is false if the key is not a plausible revision, or if
// the value does not match the key.
func versionOf(key, value []byte) (version proto.Version, ok bool) {
	version, tombstone, ok := schema.ParseVersionKey(key)
	if !ok || version.Main <= 0 || version.Main > revisionMax {
		return version, false
	}
	if len(value) == 0 {
		return version, !tombstone // an empty value is the marker that --bump-revision writes
	}
	kv, ok := codec.ParseKeyValue(value)
	return version, ok && len(kv.Key) > 0 && (tombstone || kv.Mod == version.Main)
}

func revisionOf(key []byte) proto.Revision {
	version, _, _ := schema.ParseVersionKey(key)
	return version.Main
}

// decodable reports whether a member's start would accept a record of any bucket other than the key bucket.
func decodable(record proto.BucketWrite) bool {
	b := dbread.Buckets{View: records{record}}
	return b.Read() == nil && max(b.Scheduled, b.Finished) <= revisionMax
}

// renewable reports whether a cluster that is bootstrapped from the salvaged copy writes the record again. Such a
// record is dropped if its bucket is corrupt, because a wrong record could keep the new cluster from starting.
func renewable(r proto.BucketWrite) bool {
	switch r.Bucket {
	case proto.BucketAlarm, proto.BucketMembers, proto.BucketMembersRemoved:
		return true
	case proto.BucketCluster: // a revocation is not written again, and decodable has verified its hash
		return !bytes.HasPrefix(r.Key, []byte(proto.RevocationKeyPrefix))
	}
	return r.Bucket == proto.BucketMeta && bytes.Equal(r.Key, schema.MetaStorageVersion)
}

// records implements dbfile.FileView for records in memory. The records of each bucket must be sorted by key.
type records []proto.BucketWrite

func (rs records) find(bucket proto.Bucket, key []byte) (value []byte, found bool) {
	for _, r := range rs {
		if r.Bucket == bucket && bytes.Equal(r.Key, key) {
			return r.Value, true
		}
	}
	return nil, false
}

func (rs records) Append(to []byte, bucket proto.Bucket, key []byte) ([]byte, bool, error) {
	value, found := rs.find(bucket, key)
	return append(to, value...), found, nil
}

func (rs records) ValueSize(bucket proto.Bucket, key []byte) (int, bool, error) {
	value, found := rs.find(bucket, key)
	return len(value), found, nil
}

func (rs records) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	for _, r := range rs {
		wanted := r.Bucket == bucket && bytes.Compare(r.Key, from) >= 0 && (to == nil || bytes.Compare(r.Key, to) < 0)
		if wanted && !f(r.Key, r.Value) {
			break
		}
	}
	return nil
}

func (records) Retain() bool { return true }
func (records) Release()     {}
