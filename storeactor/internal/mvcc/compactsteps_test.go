package mvcc

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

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

func TestCompact_GoesOnWhileKeysAreWrittenAndDeleted(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		r, n := newRig(t), storetest.NewNaive()
		for range 3 {
			bulkRound(rt, r, n, []int64{0})
			revision := n.Revision - rapid.Int64Range(0, n.Revision-max(n.Compacted, 1)).Draw(rt, "retained")
			compareStep(rt, r, n, storetest.CompactAt(proto.Revision(revision)))
			for step := 0; r.m.CompactionDue(); step++ {
				if step == 1 || step == 5 {
					bulkRound(rt, r, n, []int64{0})
				}
				if request := r.m.CompactStep(7); request != nil {
					r.checkpoint()
					r.deletePhysically(request)
					r.m.CompactedPhysically(request.Revision)
				}
			}
			checkFile(rt, r, n)
		}
	})
}
