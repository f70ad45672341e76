package boltfile

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"troupe/proto"
)

func TestPrefetch_FindsExactlyTheLeavesOfItsKeys(t *testing.T) {
	for _, records := range []int{1, 30, 3000} { // an inline bucket, one level of branches, two
		file, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true})
		noError(t, err)
		w, err := file.Begin()
		noError(t, err)
		random, keys := rand.New(rand.NewPCG(1, 2)), [][]byte{}
		for i := range records {
			key := fmt.Appendf(nil, "the key %06d", i)
			noError(t, w.Put(proto.BucketKey, key, make([]byte, []int{500, 700, 10_000}[i%3])))
			if i == 0 || i == records-1 || random.IntN(9) == 0 {
				keys = append(keys, key)
			}
		}
		_, err = w.Commit()
		noError(t, err)
		opened, err := file.View()
		noError(t, err)
		v := opened.(*view)
		v.Prefetch(proto.BucketKey, append([][]byte{{0}}, append(slices.Clone(keys), []byte{0xff})...), true)
		if root := uint64(v.buckets[keyBucket].Root()); root != 0 {
			f := leafFinder{file: v.file, pageSize: int64(v.tx.DB().Info().PageSize)}
			f.descend(leafPlace{id: root}, 1, keys)
			for _, leaf := range f.leaves {
				p := f.header(leaf.id)
				content, before := make([]byte, p.size), len(keys)
				_, err := v.file.ReadAt(content, p.offset)
				noError(t, err)
				keys = slices.DeleteFunc(keys, func(key []byte) bool { return bytes.Contains(content, key) })
				if p.kind() != boltLeafPage || len(keys) == before || leaf.neighbour == 0 || leaf.neighbour == leaf.id {
					t.Errorf("%d records: page %+v is of kind %d and has %d of the keys", records, leaf, p.kind(), before-len(keys))
				}
			}
			if len(keys) > 0 {
				t.Errorf("%d records: no leaf has %q", records, keys)
			}
		}
		v.Release()
		noError(t, file.Close())
	}
}
