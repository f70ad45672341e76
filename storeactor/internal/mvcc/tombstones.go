package mvcc

import (
	"iter"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// A deletion stays in memory until the database has all of it. A write and an item of recent for each key would take
// several times what the key took in the index. So the keys of one step share both, as a run.

// tombstoneRun holds consecutive deletions of one revision, each encoded as a watcher gets it.
type tombstoneRun []byte

// runBucket marks a write whose value is a tombstoneRun, and whose key is that of its first tombstone.
const runBucket proto.Bucket = "tombstone run"

// records yields the version and the stored form of each tombstone.
func (run tombstoneRun) records(first proto.Version) iter.Seq2[proto.Version, []byte] {
	return func(yield func(proto.Version, []byte) bool) {
		rest := run
		for v := first; len(rest) > 0; v.Sub++ {
			stored := codec.KeyValue{Key: schema.KeyOfRecord(rest)}
			size := stored.Size()
			if !yield(v, rest[:size:size]) {
				return
			}
			rest = rest[codec.TombstoneSize(stored.Key, v.Main):]
		}
	}
}

// Records yields what the database is to store for an Output's writes.
func Records(writes []proto.BucketWrite) iter.Seq[proto.BucketWrite] {
	return func(yield func(proto.BucketWrite) bool) {
		var keys Output
		for _, w := range writes {
			if w.Bucket != runBucket {
				if !yield(w) {
					return
				}
				continue
			}
			first, _, _ := schema.ParseVersionKey(w.Key)
			for v, record := range tombstoneRun(w.Value).records(first) {
				if !yield(proto.BucketWrite{Bucket: proto.BucketKey, Key: keys.versionKey(v, true), Value: record}) {
					return
				}
			}
		}
	}
}

// recordRun hands a run to the file and to readers.
func (m *Machine) recordRun(first proto.Version, run tombstoneRun) {
	m.recent.append(first, true, run)
	o := &m.out
	o.Writes = append(o.Writes, proto.BucketWrite{Bucket: runBucket, Key: o.versionKey(first, true), Value: run})
}
