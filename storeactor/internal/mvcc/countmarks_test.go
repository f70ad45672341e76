package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

const oldKeys = 3000

func oldKey(i int) string { return fmt.Sprintf("old/%05d", i) }

// rigWithOldRevisions has all keys at the returned revision, and fewer at each later one. The countLog reaches none.
func rigWithOldRevisions(t *testing.T) (*rig, proto.Revision) {
	r := newRig(t)
	for i := range oldKeys {
		r.put(oldKey(i), "v")
	}
	full := r.m.revision
	for i := 0; i < oldKeys; i += 7 {
		r.delete(oldKey(i))
	}
	r.restart()
	return r, full
}

func TestCountMarks_ListsOfAnOldRevisionCostTheirKeys(t *testing.T) {
	const page, lists, lead = 100, 2, 10
	r, full := rigWithOldRevisions(t)
	view := r.view()
	for step := range oldKeys/page + lead {
		for list := range lists {
			first := (step - list*lead) * page
			if first < 0 || first >= oldKeys {
				continue
			}
			q := &pb.RangeRequest{Key: []byte(oldKey(first)), RangeEnd: []byte("old0"), Revision: int64(full),
				Limit: page, KeysOnly: true}
			if got, err := view.ranged(q, view.revision); err != nil || got.Count != int64(oldKeys-first) {
				t.Fatalf("from key %d: %d keys, %v", first, got.Count, err)
			}
		}
	}
	if view.scanned > 5*lists*oldKeys {
		t.Errorf("%d lists of %d keys looked at %d", lists, oldKeys, view.scanned)
	}
}

func TestCountMarks_AnyOrderOfPagesMatchesAWalk(t *testing.T) {
	r, full := rigWithOldRevisions(t)
	random := rand.New(rand.NewPCG(7, 4))
	starts := []string{"", "\x00", "\x00\x00", "old/"}
	for i := 0; i < oldKeys; i += 250 {
		starts = append(starts, oldKey(i))
	}
	ends := []string{"\x00", "old0", oldKey(oldKeys / 2)}
	for round := range 1500 {
		at := full + proto.Revision(random.IntN(1+round/10))
		q := &pb.RangeRequest{Key: []byte(starts[random.IntN(len(starts))]), RangeEnd: []byte(ends[random.IntN(len(ends))]),
			Revision: int64(at), CountOnly: true}
		want := walkedCount(&r.m.reader, schema.NewKeyRange(q.Key, q.RangeEnd), at)
		if got, err := r.m.ranged(q, r.m.revision); err != nil || got.Count != want {
			t.Fatalf("%v: %d keys, %v; want %d", q, got.Count, err, want)
		}
	}
	if got := len(r.m.counts.older.marks); got != countMarksMax {
		t.Errorf("%d marks are kept, want %d", got, countMarksMax)
	}
}
