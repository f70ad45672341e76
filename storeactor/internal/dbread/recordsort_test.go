package dbread

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"troupe/proto"
)

func TestMergeRuns_YieldsEveryRecordByKeyThenVersion(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, count := range []int{0, 1, 2, 3000} {
		sorter := recordSorter{pile: &runPile{unmergedMax: 1 << 20}}
		var want, got []KeyRecord
		for _, i := range random.Perm(count) {
			r := KeyRecord{
				Version:   proto.Version{Main: proto.Revision(i / 3), Sub: proto.SubRevision(i % 3)},
				Tombstone: random.IntN(5) == 0,
				Created:   proto.Revision(random.Uint64()), Number: int64(random.Uint64()),
				Lease: proto.LeaseID(random.Uint64()),
			}
			if random.IntN(2) == 0 { // so that fields follow from the record before
				r.Created, r.Number, r.Lease = 1, random.Int64N(3), 0
			}
			for range random.IntN(6) {
				r.Key = append(r.Key, byte(random.IntN(3)))
			}
			if random.IntN(100) == 0 {
				r.Key = append(r.Key, make([]byte, 2*runBlockBytes)...)
			}
			sorter.add(&r)
			if random.IntN(80) == 0 {
				sorter.flush()
			}
			want = append(want, r)
		}
		sorter.flush()
		mergeRuns(sorter.pile.runs, func(r *KeyRecord) {
			got = append(got, *r)
			got[len(got)-1].Key = append([]byte(nil), r.Key...)
		})
		slices.SortFunc(want, func(a, b KeyRecord) int {
			return int(a.Version.Main-b.Version.Main)*3 + int(a.Version.Sub-b.Version.Sub)
		})
		slices.SortStableFunc(want, func(a, b KeyRecord) int { return bytes.Compare(a.Key, b.Key) })
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%d records went in; %d came out, or other ones, or in another order", count, len(got))
		}
	}
}

func TestRunPile_KeepsEachKeyOnceIfMemoryIsShort(t *testing.T) {
	const keys, versions, keyBytes, versionBytes = 2000, 50, 100, 5
	sorter := recordSorter{pile: &runPile{unmergedMax: 1 << 20}}
	for i := range keys * versions {
		sorter.add(&KeyRecord{Key: fmt.Appendf(nil, "%-*d", keyBytes, i%keys),
			Version: proto.Version{Main: proto.Revision(i)}, Created: proto.Revision(i % keys), Number: int64(i / keys)})
	}
	held := int64(0)
	for _, run := range sorter.pile.runs {
		held += int64(len(run.blocks)) * runBlockBytes
	}
	if most := keys*(keyBytes+versions*versionBytes) + sorter.pile.unmergedMax; held > most {
		t.Errorf("the runs take %d bytes, want at most %d", held, most)
	}
}
