package backend

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/storetest"
)

// The model's hashes are those of the database at every revision. integration/storage/files compares the latter with
// etcdutl's.
func TestHash_OfAWrittenHistoryIsTheModelsAtEveryRevision(t *testing.T) {
	for _, c := range []struct{ seed, entries int }{
		{0, 80}, {1, 80}, {2, 80},
		{149, 10}, {394, 10}, {1131, 10}, // a hash for which no key has a version to keep
	} {
		file := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
		h := newHistory(rand.New(rand.NewPCG(uint64(c.seed), 9)), c.entries)
		h.dropRecreations()
		writeHistory(t, file, h)
		r, err := mvcc.Restore(file, 0)
		storetest.NoError(t, err)
		last := h.at(proto.Index(len(h.steps)))
		if r.Index != proto.Index(len(h.steps)) || r.Finished != last.compacted {
			t.Fatalf("restored index %d, finished %d", r.Index, r.Finished)
		}
		state := mvcc.NewMachine(r, 0, -1).State()
		for rev := max(last.compacted, 1); rev <= last.revision; rev++ {
			rule := HashRule{Revision: rev, Compacted: last.compacted, Keep: mvcc.HashKeep(state, rev)}
			got, err := HashKeyValues(r.View, rule)
			if want := h.wantHash(r.Index, rev); err != nil || got != want {
				t.Errorf("seed %d, revision %d: hash %d (%v), the model's %d", c.seed, rev, got, err, want)
			}
		}
		r.View.Release()
	}
}

// dropRecreations leaves out changes of a key that follow another one in the same revision: etcd loses a value that was
// created so in the compacted revision, which is the one listed difference.
func (h *history) dropRecreations() {
	seen := map[string]bool{}
	dropped := map[string]bool{}
	kept := h.records[:0]
	alive := map[string]bool{}
	for _, record := range h.records {
		id := fmt.Sprint(record.key, record.version.Main)
		if seen[id] || record.tombstone && !alive[record.key] {
			dropped[string(record.stored)] = true
			continue
		}
		seen[id] = true
		alive[record.key] = !record.tombstone
		record.replaced = 0
		for i := len(kept) - 1; i >= 0; i-- {
			if kept[i].key == record.key {
				kept[i].replaced = record.version.Main
				break
			}
		}
		kept = append(kept, record)
	}
	h.records = kept
	for _, step := range h.steps {
		batch := step.write.Batch[:0]
		for _, w := range step.write.Batch {
			if w.Bucket != proto.BucketKey || !dropped[string(w.Key)] {
				batch = append(batch, w)
			}
		}
		step.write.Batch = batch
	}
}
