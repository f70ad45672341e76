package mvcc

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"troupe/proto"
)

func TestMergeRuns_YieldsEveryRecordByKeyThenVersion(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, count := range []int{0, 1, 2, 3000} {
		var sorter recordSorter
		var want, got []keyRecord
		for _, i := range random.Perm(count) {
			r := keyRecord{
				version:   proto.Version{Main: proto.Revision(i / 3), Sub: proto.SubRevision(i % 3)},
				tombstone: random.IntN(5) == 0, damaged: random.IntN(5) == 0,
				created: proto.Revision(random.Uint64()), number: int64(random.Uint64()),
				lease: proto.LeaseID(random.Uint64()),
			}
			for range random.IntN(6) {
				r.key = append(r.key, byte(random.IntN(3)))
			}
			if random.IntN(100) == 0 {
				r.key = append(r.key, make([]byte, 2*runBlockBytes)...)
			}
			sorter.add(&r)
			if random.IntN(80) == 0 {
				sorter.flush()
			}
			want = append(want, r)
		}
		sorter.flush()
		mergeRuns(sorter.runs, func(r *keyRecord) {
			got = append(got, *r)
			got[len(got)-1].key = append([]byte(nil), r.key...)
		})
		slices.SortFunc(want, func(a, b keyRecord) int {
			return int(a.version.Main-b.version.Main)*3 + int(a.version.Sub-b.version.Sub)
		})
		slices.SortStableFunc(want, func(a, b keyRecord) int { return bytes.Compare(a.key, b.key) })
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%d records went in; %d came out, or other ones, or in another order", count, len(got))
		}
	}
}
