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
	// extentsAtOnce is how many records writeRecords gets, and touchedBytesMax how much of each it loads in advance. The
	// processor notices a longer read by itself.
	extentsAtOnce   = 256
	touchedBytesMax = 512
	cacheLineBytes  = 64
	// hashBufferBytes lets SHA-256 take many small records in one call.
	hashBufferBytes = 128 << 10
)

// hashContent returns a hash of what a restore keeps of a database: the revision, the keys that exist at that revision,
// the leases' IDs, the alarms and the state of authentication.
//
// Snapshots that different members took of one state have the same hash. So it leaves out the history, which members
// compact at their own pace, the time that leases have left, and the position in the log.
//
// The IDs of a restored cluster follow from it. If it changes, members that two releases have restored from one file
// no longer form a cluster.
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

// extent is where the value of a record lies in the file. The hash takes the records in the order of their keys, and
// looking each up by its revision would cost more than all the rest of a restore.
type extent struct{ offset, size int64 }

// storeIn passes an extent through the sort in two fields of a record, which neither the order nor the hash depends on.
func (e extent) storeIn(r *KeyRecord) { r.Lease, r.Number = proto.LeaseID(e.offset), e.size }

func extentOf(r *KeyRecord) extent { return extent{offset: int64(r.Lease), size: r.Number} }

// writeLiveKeys writes the newest record of each key that exists.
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
		exists = !r.Tombstone && len(r.Key) > 0 // the empty key is the mark of an earlier bump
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

// writeRecords first touches all records in one short loop. They lie all over the file, and this way the processor
// waits for many of them at the same time. With small records, that saves two thirds of this function's time.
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
