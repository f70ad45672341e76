package mvcc

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// walkedCount counts a range at a revision key by key.
func walkedCount(r *reader, keys schema.KeyRange, at proto.Revision) (n int64) {
	r.visit(keys, func(e *keyEntry) bool {
		if _, ok := e.get(at); ok {
			n++
		}
		return true
	})
	return n
}

func countKey(i int) string { return fmt.Sprintf("key/%05d", i) }

// A range is counted by positions as it is counted key by key, whatever was put, deleted one by one and together,
// and compacted; and the dead entries are known exactly.
func TestCount_ByPositionsIsWhatAWalkCounts(t *testing.T) {
	const keys = 3 * countWalkMax
	random := rand.New(rand.NewPCG(7, 1))
	r := newRig(t)
	compacted := proto.Revision(0)
	for range 60 {
		for range 100 {
			r.put(countKey(random.IntN(keys)), "v")
		}
		for range 30 {
			r.delete(countKey(random.IntN(keys)))
		}
		from := random.IntN(keys)
		r.must(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{
			Key: []byte(countKey(from)), RangeEnd: []byte(countKey(from + random.IntN(60))),
		}})
		if random.IntN(8) == 0 {
			compacted += (r.m.revision - compacted) / 2
			r.must(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(compacted)}})
			for r.m.CompactionDue() {
				r.m.CompactStep(1 + random.IntN(keys))
				checkCounts(t, &r.m.reader, random)
			}
			close(r.m.CompactedPhysically(compacted))
		}
		checkCounts(t, &r.m.reader, random)
	}
	old := NewView(r.m.State())
	want := walkedCount(&old.reader, schema.NewKeyRange([]byte{0}, []byte{0}), old.revision)
	r.must(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}})
	if got := old.living(schema.NewKeyRange([]byte{0}, []byte{0})); got != want || want == 0 {
		t.Errorf("a published state counts %d keys, it has %d", got, want)
	}
	if got := r.m.living(schema.NewKeyRange([]byte{0}, []byte{0})); got != 0 {
		t.Errorf("%d keys are left of none", got)
	}
}

func checkCounts(t *testing.T, r *reader, random *rand.Rand) {
	t.Helper()
	dead := 0
	r.tree.Ascend(nil, func(e *keyEntry) bool {
		if !e.alive() {
			dead++
		}
		return true
	})
	if called := r.tree.Len() - r.tree.keys().Live(); called != dead {
		t.Fatalf("%d entries are called dead, %d are", called, dead)
	}
	for range 20 {
		from, end := []byte(countKey(random.IntN(3*countWalkMax))), []byte(countKey(random.IntN(3*countWalkMax)))
		switch random.IntN(6) {
		case 0:
			from = []byte{0}
		case 1:
			end = []byte{0}
		case 2:
			end = nil
		}
		keys := schema.NewKeyRange(from, end)
		want := walkedCount(r, keys, r.revision)
		if got := r.living(keys); got != want {
			t.Fatalf("[%q, %q) has %d keys by positions, %d by a walk", from, end, got, want)
		}
		for _, q := range []*pb.RangeRequest{
			{CountOnly: true}, {Limit: 3, KeysOnly: true},
			{Limit: 3, KeysOnly: true, SortTarget: pb.RangeRequest_CREATE},
		} {
			q.Key, q.RangeEnd = from, end
			result, err := r.ranged(q, r.revision)
			if err != nil || result.Count != want || result.More != (q.Limit > 0 && want > q.Limit) {
				t.Fatalf("%v: count %d of %d, more %v, %v", q, result.Count, want, result.More, err)
			}
			result.GiveBack()
		}
	}
}

// A start knows which entries are dead, so that what was deleted before it is not counted after it.
func TestCount_ARestoredIndexKnowsTheDead(t *testing.T) {
	const keys = 2 * countWalkMax
	r := newRig(t)
	for i := range keys {
		r.put(countKey(i), "v")
	}
	for i := range keys / 4 {
		r.delete(countKey(i))
	}
	r.restart()
	random := rand.New(rand.NewPCG(7, 2))
	checkCounts(t, &r.m.reader, random)
	view := r.view()
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}
	if result, err := view.ranged(all, view.revision); err != nil || result.Count != keys-keys/4 {
		t.Errorf("%d keys after a restart, %v, want %d", result.Count, err, keys-keys/4)
	}
	for i := range keys / 8 {
		r.put(countKey(i), "again")
	}
	checkCounts(t, &r.m.reader, random)
}

// What an older revision saw is not what is alive now.
func TestCount_AnOlderRevisionIsCountedAsItWas(t *testing.T) {
	const keys = 2 * countWalkMax
	r := newRig(t)
	for i := range keys {
		r.put(countKey(i), "v")
	}
	before := r.m.revision
	for i := range keys / 2 {
		r.delete(countKey(i))
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}
	for at, want := range map[proto.Revision]int64{0: keys / 2, before: keys, r.m.revision: keys / 2} {
		all.Revision = int64(at)
		if result, err := r.m.ranged(all, r.m.revision); err != nil || result.Count != want {
			t.Errorf("at %d: %d keys, %v, want %d", at, result.Count, err, want)
		}
	}
}

// A page of a large range costs the page, not the rest of the range.
func BenchmarkCount_FirstPageOfAMillion(b *testing.B) {
	r := newRig(b)
	for i := range 1_000_000 {
		_, _ = r.run(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "key/%08d", i)}}, false)
		r.unsent, r.events = nil, nil
	}
	q := &pb.RangeRequest{Key: []byte("key/"), RangeEnd: []byte("key0"), Limit: 500, KeysOnly: true}
	b.ReportAllocs()
	for b.Loop() {
		result, err := r.m.ranged(q, r.m.revision)
		if err != nil || result.Count != 1_000_000 {
			b.Fatal(result.Count, err)
		}
		result.GiveBack()
	}
}

// Every revision is counted as a walk counts it: in the count log, behind it, in a state published before the log was
// trimmed, and before a restart.
func TestCount_EveryRevisionMatchesAWalk(t *testing.T) {
	const keys = 3 * countWalkMax
	random := rand.New(rand.NewPCG(7, 3))
	key := func(i int) string { return countKey(i) + strings.Repeat("k", 500) }
	check := func(r *reader) {
		t.Helper()
		for _, at := range []proto.Revision{
			r.revision, r.counts.since, max(1, r.counts.since-1), 1 + proto.Revision(random.Int64N(int64(r.revision))),
		} {
			q := &pb.RangeRequest{Key: []byte(key(random.IntN(100))), RangeEnd: []byte(key(keys - random.IntN(100))),
				Revision: int64(at), CountOnly: random.IntN(2) == 0, KeysOnly: true, Limit: 3}
			want := walkedCount(r, schema.NewKeyRange(q.Key, q.RangeEnd), at)
			if got, err := r.ranged(q, r.revision); err != nil || got.Count != want {
				t.Fatalf("at %d of %d: %d keys, %v; want %d", at, r.revision, got.Count, err, want)
			}
		}
	}
	r := newRig(t)
	for range 60 {
		earlier := NewView(r.m.State())
		for range 100 {
			r.put(key(random.IntN(keys)), "v")
		}
		r.delete(key(random.IntN(keys)))
		from := random.IntN(keys)
		r.must(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{
			Key: []byte(key(from)), RangeEnd: []byte(key(from + random.IntN(120))),
		}})
		check(&r.m.reader)
		check(&earlier.reader)
	}
	if l := r.m.counts; l.since <= 1 || l.since == r.m.revision || l.bytes > countLogBytesMax {
		t.Errorf("the log has %d bytes since revision %d of %d; want it trimmed", l.bytes, l.since, r.m.revision)
	}
	r.restart()
	check(&r.m.reader)
}
