package mvcc

import (
	"fmt"
	"math"
	"reflect"
	"testing"

	"troupe/proto"
)

// A database may hold any numbers, also a creation after the modification. Leases and the number of versions change
// from key to key, because a walk reuses one entry.
func TestKeyTree_PacksAnyNumbers(t *testing.T) {
	numbers := []int64{0, 1, 127, 128, 1 << 14, 1 << 40, math.MaxInt64, -1, math.MinInt64}
	tree := newRig(t).m.tree
	var want []*keyEntry
	for _, a := range numbers {
		for i, b := range numbers {
			e := &keyEntry{key: fmt.Appendf(nil, "%03d", len(want)), lease: proto.LeaseID(b * int64(i%2)), live: generation{
				created: proto.Version{Main: proto.Revision(b)}, number: a,
				versions: []proto.Version{{Main: proto.Revision(a), Sub: proto.SubRevision(b)}},
			}}
			for more := range len(want) % (packedVersionsMax + 1) {
				n := numbers[(i+more)%len(numbers)]
				e.live.versions = append(e.live.versions, proto.Version{Main: proto.Revision(n), Sub: proto.SubRevision(a)})
			}
			tree.Set(e)
			want = append(want, e)
		}
	}
	var copier entryCopier
	var walked []*keyEntry
	tree.Ascend(nil, func(e *keyEntry) bool {
		walked = append(walked, copier.keep(e))
		return true
	})
	if len(walked) != len(want) {
		t.Fatalf("%d entries, want %d", len(walked), len(want))
	}
	for i, e := range want {
		if got := tree.Get(e.key); !reflect.DeepEqual(got, e) || !reflect.DeepEqual(walked[i], e) {
			t.Errorf("got %+v and walked %+v, want %+v", got, walked[i], e)
		}
	}
}
