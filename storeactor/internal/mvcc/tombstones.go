package mvcc

import (
	"iter"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// A deletion stays in memory until the database has committed all of it. With a separate write and a separate item in
// recent (the in-memory list of uncommitted records) for each deleted key, a key would take several times the memory
// that it took in the index. So all keys that one step of a deletion removes share one write and one item, which
// contain a tombstoneRun.

// tombstoneRun holds the tombstones of consecutive deletions within one revision. Each tombstone is encoded as the
// KeyValue that a watcher gets.
type tombstoneRun []byte

// runBucket is not a real bucket. It marks a write whose value is a tombstoneRun, and whose key is the database key of
// the run's first tombstone.
const runBucket proto.Bucket = "tombstone run"

// records yields the version of each tombstone in the run, and the value that the database stores for the tombstone.
// first is the version of the run's first tombstone.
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

// Records yields the records that the database must store for the writes of an Output. It expands each tombstoneRun
// into one record for each deleted key.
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

// recordRun adds a run of tombstones to the writes for the database, and to m.recent, where readers find it until it is
// committed.
func (m *Machine) recordRun(first proto.Version, run tombstoneRun) {
	m.recent.append(first, true, run)
	o := &m.out
	o.Writes = append(o.Writes, proto.BucketWrite{Bucket: runBucket, Key: o.versionKey(first, true), Value: run})
}
