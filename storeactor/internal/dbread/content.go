package dbread

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"runtime"
	"strconv"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
)

const (
	// extentsAtOnce is the number of records that writeRecords gets per call. touchedBytesMax limits how many bytes of
	// each record writeRecords loads into the CPU cache in advance. The CPU prefetches the rest of a longer record by
	// itself.
	extentsAtOnce   = 256
	touchedBytesMax = 512
	cacheLineBytes  = 64
	// hashBufferBytes is the size of the buffer in front of SHA-256, which lets it hash many small records in one call.
	hashBufferBytes = 128 << 10
)

// hashContent returns a hash of the state that a restore preserves: the revision, the keys that exist at that revision,
// the lease IDs, the alarms, whether authentication is on, and the auth revision.
//
// Snapshots that different members took of the same state must have the same hash. So the hash omits the old revisions
// of keys, which members compact at their own pace. It also omits the remaining time of leases, and the position in the
// raft log.
//
// The member and cluster IDs of a restored cluster are derived from this hash, so its computation must not change.
// Otherwise, two members that were restored from the same file by different releases could not form a cluster.
func hashContent(view dbfile.FileView, keys *keyInspector) ([]byte, error) {
	r := &Buckets{View: view}
	if err := r.Read(); err != nil {
		return nil, err
	}
	sum := sha256.New()
	w := bufio.NewWriterSize(sum, hashBufferBytes)
	fmt.Fprintf(w, "auth %t %d\n", r.AuthEnabled, r.AuthRevision)
	for _, lease := range r.Leases {
		fmt.Fprintf(w, "lease %d\n", lease.ID)
	}
	for _, alarm := range r.Alarms {
		fmt.Fprintf(w, "alarm %d %d\n", alarm.Member, alarm.Type)
	}
	for _, part := range keys.parts {
		part.sorter.flush()
	}
	err := boltfile.ReadMapped(view, func(file []byte) error {
		writeLiveKeys(w, file, keys.pile.runs)
		return nil
	})
	if err != nil {
		return nil, err
	}
	last, err := keys.result()
	fmt.Fprintf(w, "revision %d\n", max(last, r.Scheduled, r.Finished, 1))
	_ = w.Flush() // a hash does not fail
	return sum.Sum(nil), err
}

// extent is the position and size of a record's value in the database file. hashContent needs the records in the order
// of their keys, and reads them through their extents. Looking up each record by its revision would take longer than
// all the rest of a restore.
type extent struct{ offset, size int64 }

// storeIn stores e in the Lease and Number fields of r, so that e stays with the record while the records are sorted.
// Overwriting those fields is safe, because neither the sort order nor the hash uses them.
func (e extent) storeIn(r *KeyRecord) { r.Lease, r.Number = proto.LeaseID(e.offset), e.size }

func extentOf(r *KeyRecord) extent { return extent{offset: int64(r.Lease), size: r.Number} }

// writeLiveKeys writes the newest record of each key to w, in key order. It skips keys that have been deleted.
func writeLiveKeys(w *bufio.Writer, file []byte, runs []*sortedRun) {
	var (
		key    []byte
		newest extent
		exists bool
		live   []extent
	)
	mergeRuns(runs, func(r *KeyRecord) {
		if string(r.Key) != string(key) {
			if exists {
				live = append(live, newest)
			}
			key = append(key[:0], r.Key...)
		}
		newest = extentOf(r)
		exists = !r.Tombstone && len(r.Key) > 0 // a record without a key was left by an earlier revision bump
		if len(live) == extentsAtOnce {
			writeRecords(w, file, live)
			live = live[:0]
		}
	})
	if exists {
		live = append(live, newest)
	}
	writeRecords(w, file, live)
}

// writeRecords writes the size and the bytes of each record to w. The records are scattered over the file, so it first
// touches all of them in one tight loop, which lets the CPU wait for many cache misses at once. With small records,
// that saves two thirds of this function's time.
func writeRecords(w *bufio.Writer, file []byte, records []extent) {
	var touched byte
	for _, e := range records {
		for at := int64(0); at < min(e.size, touchedBytesMax); at += cacheLineBytes {
			touched += file[e.offset+at]
		}
	}
	runtime.KeepAlive(touched)
	for _, e := range records {
		heading := strconv.AppendInt(append(w.AvailableBuffer(), "key "...), e.size, 10)
		_, _ = w.Write(append(heading, '\n')) // a hash does not fail
		_, _ = w.Write(file[e.offset:][:e.size])
	}
}
