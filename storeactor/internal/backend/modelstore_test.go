package backend

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"

	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// history is what a store does, written down before it happens: the same index always makes the same writes, as a
// replayed log does. It knows by plain rules, without index or generations, what the file must hold.
type history struct {
	// diskWasFull allows records that the scheduled compaction removes to lack their values.
	diskWasFull bool

	steps   []historyStep // steps[i] is index i+1
	records []historyRecord
}

type historyStep struct {
	write *Write
	// revision and compacted are those after the step.
	revision, compacted proto.Revision
	// compact says that a compaction to `compacted` follows the step.
	compact bool
	others  map[string]string // the records outside the key bucket after the step
}

type historyRecord struct {
	index     proto.Index
	version   proto.Version
	key       string
	tombstone bool
	stored    []byte // key in the file
	value     []byte
	// replaced is the main revision of the next version of the same key, 0 when there is none.
	replaced proto.Revision
}

// newHistory draws a history of n entries: puts and deletions of few keys, some in one revision, re-creations, leases,
// entries without writes, configuration changes, and compactions, many of them exactly at a deletion.
func newHistory(r *rand.Rand, n int) *history {
	h := &history{}
	revision, compacted := proto.Revision(1), proto.Revision(-1)
	alive := map[string]bool{}
	others := map[string]string{}
	for i := 1; i <= n; i++ {
		w := &Write{Index: proto.Index(i), Term: proto.Term(1 + i/20)}
		step := historyStep{write: w}
		switch kind := r.IntN(10); {
		case kind < 6:
			revision++
			for sub := range 1 + r.IntN(3) {
				h.change(r, w, proto.Version{Main: revision, Sub: proto.SubRevision(sub)}, alive)
			}
		case kind < 7:
			id := 1 + r.Int64N(4)
			key := binary.BigEndian.AppendUint64(nil, uint64(id))
			value, _ := gproto.Marshal(&proto.LeaseRecord{Id: id, Ttl: int64(i)})
			w.Batch = append(w.Batch, proto.BucketWrite{Bucket: proto.BucketLease, Key: key, Value: value})
			others["lease/"+string(key)] = string(value)
		case kind < 8 && revision > compacted && revision > 1:
			compacted = max(compacted+1, revision-proto.Revision(r.IntN(4)))
			step.compact = true
			w.Batch = append(w.Batch, proto.BucketWrite{
				Bucket: proto.BucketMeta, Key: schema.MetaScheduled,
				Value: schema.AppendVersionKey(nil, proto.Version{Main: compacted}),
			})
		case kind < 9:
			w.ConfState = fmt.Appendf(nil, `{"voters":[%d]}`, i)
			others["conf"] = string(w.ConfState)
		}
		w.Revision = revision
		for _, change := range w.Batch {
			w.Bytes += len(change.Key) + len(change.Value)
		}
		step.revision, step.compacted = revision, compacted
		step.others = map[string]string{}
		for k, v := range others {
			step.others[k] = v
		}
		h.steps = append(h.steps, step)
	}
	return h
}

func (h *history) change(r *rand.Rand, w *Write, v proto.Version, alive map[string]bool) {
	key := string(rune('a' + r.IntN(5)))
	record := historyRecord{index: w.Index, version: v, key: key, stored: schema.AppendVersionKey(nil, v)}
	kv := &mvccpb.KeyValue{Key: []byte(key)}
	if alive[key] && r.IntN(2) == 0 {
		record.tombstone, record.stored = true, append(record.stored, schema.TombstoneMark)
	} else {
		kv.Value, kv.ModRevision = fmt.Appendf(nil, "value %d", v.Main), int64(v.Main)
	}
	alive[key] = !record.tombstone
	for i := len(h.records) - 1; i >= 0; i-- {
		if h.records[i].key == key {
			h.records[i].replaced = v.Main
			break
		}
	}
	record.value, _ = gproto.Marshal(kv)
	h.records = append(h.records, record)
	w.Batch = append(w.Batch, proto.BucketWrite{Bucket: proto.BucketKey, Key: record.stored, Value: record.value})
}

// at gives the step of an index; index 0 is the empty store.
func (h *history) at(index proto.Index) historyStep {
	if index == 0 {
		return historyStep{revision: 1, compacted: -1, others: map[string]string{}}
	}
	return h.steps[index-1]
}

// survives says whether a compaction at rev leaves the record: it is the newest of its key at or below rev, and not an
// older tombstone; or it is a tombstone exactly at rev.
func (h *history) survives(record *historyRecord, rev proto.Revision) bool {
	if record.version.Main > rev || record.tombstone && record.version.Main == rev {
		return true
	}
	return !record.tombstone && (record.replaced == 0 || record.replaced > rev)
}

// compaction returns the request for a compaction at rev. It also names what earlier ones have deleted.
func (h *history) compaction(rev proto.Revision) *mvcc.CompactFile {
	var removed []proto.Version
	for i := range h.records {
		if !h.survives(&h.records[i], rev) {
			removed = append(removed, h.records[i].version)
		}
	}
	return &mvcc.CompactFile{Revision: rev, Removed: mvcc.NewRemoved(removed)}
}

// wantCompactionHash is what etcd stores for a compaction at rev after one at previous, by its definition.
func (h *history) wantCompactionHash(rev, previous proto.Revision) uint32 {
	sum := crc32.Update(0, castagnoli, []byte("key"))
	for i := range h.records {
		if r := &h.records[i]; r.version.Main <= rev && (r.version.Main > previous || h.survives(r, rev)) {
			sum = crc32.Update(sum, castagnoli, r.stored)
			sum = crc32.Update(sum, castagnoli, r.value)
		}
	}
	return sum
}

// hashKeepsAny says whether a hash at the revision keeps any record of any key.
func (h *history) hashKeepsAny(index proto.Index, rev proto.Revision) bool {
	for i := range h.records {
		r := &h.records[i]
		if r.index <= index && r.version.Main <= rev && !r.tombstone && h.survives(r, rev) {
			return true
		}
	}
	return false
}

// wantHash is HashKV at the revision for a store at the index, by its definition.
func (h *history) wantHash(index proto.Index, rev proto.Revision) uint32 {
	compacted := h.at(index).compacted
	at := rev
	if !h.hashKeepsAny(index, rev) {
		at = compacted // etcd's rule for an empty set: everything counts that the compaction left
	}
	sum := crc32.Update(0, castagnoli, []byte("key"))
	for i := range h.records {
		record := &h.records[i]
		main := record.version.Main
		if record.index > index || main > rev {
			continue
		}
		if main <= compacted && (!h.survives(record, at) || record.tombstone && main == compacted) {
			continue
		}
		sum = crc32.Update(sum, castagnoli, record.stored)
		sum = crc32.Update(sum, castagnoli, record.value)
	}
	return sum
}

// check compares a file with the history: everything up to the file's own consistent index and nothing behind it,
// without the records that its compactions may have deleted, and without all that a finished one must have deleted. It
// gives the consistent index.
func (h *history) check(view dbfile.FileView) (proto.Index, error) {
	meta := func(key []byte) []byte {
		value, _, _ := view.Append(nil, proto.BucketMeta, key)
		return value
	}
	index := proto.Index(0)
	if value := meta(schema.MetaConsistentIndex); value != nil {
		index = proto.Index(binary.BigEndian.Uint64(value))
	}
	if int(index) > len(h.steps) {
		return index, fmt.Errorf("consistent index %d", index)
	}
	step := h.at(index)
	if index > 0 && proto.Term(binary.BigEndian.Uint64(meta(schema.MetaTerm))) != step.write.Term {
		return index, fmt.Errorf("the term is not that of index %d", index)
	}
	if got, want := string(meta(schema.MetaConfState)), step.others["conf"]; got != want {
		return index, fmt.Errorf("at index %d: confState %q, want %q", index, got, want)
	}
	compactions, err := schema.ReadCompactions(view)
	if err != nil {
		return index, err
	}
	if compactions.Scheduled != step.compacted {
		return index, fmt.Errorf("at index %d: scheduled %d, want %d", index, compactions.Scheduled, step.compacted)
	}
	if compactions.Finished > compactions.Scheduled {
		return index, fmt.Errorf("finished %d after scheduled %d", compactions.Finished, compactions.Scheduled)
	}
	return index, h.checkRecords(view, index, compactions)
}

func (h *history) checkRecords(view dbfile.FileView, index proto.Index, compactions schema.CompactionRecords) error {
	var bad error
	stored := map[string]string{}
	err := view.Scan(proto.BucketKey, nil, nil, func(key, value []byte) bool {
		stored[string(key)] = string(value)
		return true
	})
	if err != nil {
		return err
	}
	for i := range h.records {
		record := &h.records[i]
		value, found := stored[string(record.stored)]
		delete(stored, string(record.stored))
		switch {
		case record.index > index:
			if found {
				bad = fmt.Errorf("record %v of index %d in a file at index %d", record.version, record.index, index)
			}
		case found && value != string(record.value) &&
			(!h.diskWasFull || h.survives(record, compactions.Scheduled) || value != string(codec.WithoutValue(record.value))):
			bad = fmt.Errorf("record %v has the value %q", record.version, value)
		case !found && h.survives(record, compactions.Scheduled):
			bad = fmt.Errorf("record %v (key %s, tombstone %v) is lost; scheduled %d, finished %d",
				record.version, record.key, record.tombstone, compactions.Scheduled, compactions.Finished)
		case found && !h.survives(record, compactions.Finished):
			bad = fmt.Errorf("record %v is left after compaction %d", record.version, compactions.Finished)
		}
	}
	for key := range stored {
		bad = fmt.Errorf("unknown record %x", key)
	}
	leases := map[string]string{}
	_ = view.Scan(proto.BucketLease, nil, nil, func(key, value []byte) bool {
		leases["lease/"+string(key)] = string(value)
		return true
	})
	for key, want := range h.at(index).others {
		if key != "conf" && leases[key] != want {
			bad = fmt.Errorf("at index %d: %s is %q, want %q", index, key, leases[key], want)
		}
	}
	return bad
}

// state is what a store publishes at the index, as far as hashes look at it.
func (h *history) state(index proto.Index) *mvcc.State {
	var writes []proto.BucketWrite
	for i := range h.records {
		if r := &h.records[i]; r.index <= index {
			writes = append(writes, proto.BucketWrite{Bucket: proto.BucketKey, Key: r.stored, Value: r.value})
		}
	}
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	actors.Must(dbfile.Commit(file.Begin, writes...) == nil, "the model refuses the history")
	restored, err := mvcc.Restore(file, 0)
	actors.Must(err == nil, "restore the history: %v", err)
	s, step := mvcc.NewMachine(restored, 0, -1).State(), h.at(index)
	s.Applied, s.Revision, s.Compacted = index, step.revision, step.compacted
	return s
}
