package mvcc

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// checkObsolete requires one item for each key with history, due no later than the first compaction that changes it.
func checkObsolete(rt *rapid.T, m *Machine) {
	if m.obsolete.dropped {
		return
	}
	queued := map[string]proto.Revision{}
	m.obsolete.queue.Scan(func(o obsoleteKey) bool {
		queued[string(o.key)] = o.due
		return true
	})
	withHistory := 0
	m.tree.Ascend(nil, func(e *keyEntry) bool {
		due, ok := queued[string(e.key)]
		if ok {
			withHistory++
		} else {
			due = m.revision + 2
		}
		if ok != e.hasHistory() || e.compacted(due-1) != e {
			rt.Fatalf("key %q: queued %v, due at %d, entry %+v", e.key, ok, due, e)
		}
		return true
	})
	if m.obsolete.queue.Len() != withHistory {
		rt.Fatalf("%d items for %d keys with history", m.obsolete.queue.Len(), withHistory)
	}
}

func TestCompact_VisitsOnlyKeysWithSomethingToDrop(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r := newRig(t)
		for i := range 300 {
			r.put(fmt.Sprint(i), "v")
		}
		r.put("7", "v")
		r.delete("8")
		rev := r.put("new", "v")
		for i := range 900 {
			r.put(fmt.Sprint(100+i%100), "above the compaction")
		}
		if r.checkpoint(); restart {
			r.restart()
		}
		if n := r.m.obsolete.queue.Len(); n != 102 {
			t.Errorf("%d keys are queued, want 102", n)
		}
		r.must(storetest.CompactAt(rev))
		request := r.m.CompactStep(2)
		if request == nil || len(r.deletions(request)) != 3 {
			t.Errorf("restart %v: one step of two keys did not remove the three records", restart)
		}
	}
}

func TestCompact_RemovesARangeDeletion(t *testing.T) {
	r := newRig(t)
	for i := range 48 {
		r.put(fmt.Sprint(i%32), "v")
	}
	r.must(txnOf(storetest.OpOfDelete("\x00", "\x00")))
	rev := r.put("last", "v")
	r.must(storetest.CompactAt(rev))
	r.compactAll()
	storetest.WantList(t, "file", r.stored(), fmt.Sprintf("%d/0=last", rev))
}

// etcd leaves two tombstones in a row when it loses a re-created key (etcd#22376) that is deleted later.
func TestCompact_RemovesTwoTombstonesInARow(t *testing.T) {
	r := newRig(t)
	r.put("a", "v")
	r.delete("a")
	lost := r.put("a", "v")
	r.delete("a")
	r.checkpoint()
	key := schema.AppendVersionKey(nil, proto.Version{Main: lost})
	r.write([]proto.BucketWrite{{Bucket: proto.BucketKey, Key: key, Delete: true}})
	r.restart()
	r.must(storetest.CompactAt(r.put("b", "v")))
	r.compactAll()
	storetest.WantList(t, "file", r.stored(), "6/0=b")
}

// The queue is dropped before compactions, between their steps and within them, while keys are written and deleted.
func TestCompact_NeedsNoQueue(t *testing.T) {
	walks := 0
	rapid.Check(t, func(rt *rapid.T) {
		r, n := newRig(t), storetest.NewNaive()
		r.m.obsolete.keptBytes = rapid.IntRange(0, bulkKeys*obsoleteKeyBytes).Draw(rt, "kept")
		for range 3 {
			bulkRound(rt, r, n, []int64{0})
			revision := n.Revision - rapid.Int64Range(0, n.Revision-max(n.Compacted, 1)).Draw(rt, "retained")
			compareStep(rt, r, n, storetest.CompactAt(proto.Revision(revision)))
			for step := 0; r.m.CompactionDue(); step++ {
				if step == 1 || step == 5 {
					bulkRound(rt, r, n, []int64{0})
				}
				if request := r.m.CompactStep(7); request != nil {
					if r.m.compactions[0].walking {
						walks++
					}
					r.checkpoint()
					r.deletePhysically(request)
					r.m.CompactedPhysically(request.Revision)
				}
			}
			checkObsolete(rt, r.m)
			checkFile(rt, r, n)
		}
	})
	if walks == 0 {
		t.Error("no compaction has walked over the index")
	}
}

func TestObsoleteKeys_StaySmallWhenAllKeysAreDeleted(t *testing.T) {
	r := rigWithManyKeys(t, 0)
	r.must(txnOf(storetest.OpOfDelete("\x00", "\x00")))
	afterDeletion := r.m.obsolete.queue.Len()
	r.restart()
	if afterStart := r.m.obsolete.queue.Len(); afterDeletion > 0 || afterStart > 0 {
		t.Errorf("%d keys are queued, and %d after a start", afterDeletion, afterStart)
	}
}
