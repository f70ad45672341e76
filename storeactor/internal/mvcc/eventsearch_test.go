package mvcc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func numberedKey(n int) []byte { return fmt.Appendf(nil, "k%05d", n) }

// scatteredHistory writes each key once in a random order, then as many changes elsewhere, and then changes a few keys.
// It returns the revision at which the keys fall quiet.
func scatteredHistory(r *rig, keys int) (quiet proto.Revision) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, n := range random.Perm(keys) {
		r.mustRun(storetest.PutOf(string(numberedKey(n)), 1))
		r.mustRun(storetest.PutOf("busy", 1))
	}
	quiet = r.put("busy", "")
	for i := range keys {
		r.mustRun(storetest.PutOf("busy", 1))
		if i == keys/10 {
			r.checkpoint()
		}
	}
	for range 20 {
		n := random.IntN(keys)
		r.mustRun(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: numberedKey(n),
			RangeEnd: numberedKey(n + 5)}})
		r.put(string(numberedKey(n)), "again")
	}
	return quiet
}

func TestEvents_ASearchFindsWhatAScanFindsAndSkipsLessThanItsRangeHolds(t *testing.T) {
	const keys = 3 * eventChangesMax
	r := newRig(t)
	quiet := scatteredHistory(r, keys)
	v := r.view()
	for _, size := range []int{1, eventKeysFirstTurn, eventKeysFirstTurn + 1, 5000, keys} {
		within := schema.NewKeyRange(numberedKey(0), numberedKey(size))
		scan := collector{view: v, keys: within, through: v.revision, bytes: 1 << 30, skippedMax: 1 << 30}
		scan.scan(1)
		for _, bytes := range []int{32 << 10, 1 << 30} {
			var got []proto.Event
			for from := proto.Revision(1); from <= v.revision; {
				events, next, err := v.Events(within, from, v.revision, bytes)
				if err != nil || next <= from {
					t.Fatalf("%d keys: from %d to %d: %v", size, from, next, err)
				}
				got = append(got, events...)
				from = next
			}
			if len(got) < size || !slices.EqualFunc(got, scan.events, sameEvent) {
				t.Errorf("%d keys in pieces of %d bytes: %d events differ from the scan's %d", size, bytes, len(got),
					len(scan.events))
			}
		}
		search := collector{view: v, keys: within, through: v.revision, bytes: 1 << 30}
		search.search(quiet)
		if search.next != 0 || search.through != v.revision || search.skipped > size/2 {
			t.Errorf("%d quiet keys: skipped %d changes, and stopped at %d", size, search.skipped, search.next)
		}
	}
}

func sameEvent(a, b proto.Event) bool {
	return a.Version == b.Version && a.Previous == b.Previous && a.Kind == b.Kind && slices.Equal(a.Key, b.Key) &&
		slices.Equal(a.KeyValue, b.KeyValue)
}
