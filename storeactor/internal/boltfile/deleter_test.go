package boltfile

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func deletionOf(n int) proto.BucketWrite {
	return proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(n), Delete: true}
}

// beginWithoutDeleter is Begin with a search from the root for each deletion.
func (f *File) beginWithoutDeleter() (dbfile.FileWrite, error) {
	w, err := f.Begin()
	if err == nil {
		w.(*writeTx).deleter.ended = true
	}
	return w, err
}

func TestDeleter_LeavesWhatPlainDeletionsLeave(t *testing.T) {
	const records = 3000
	random := rand.New(rand.NewPCG(1, 2))
	quick, plain := openTestFile(t, smallFile), openTestFile(t, smallFile)
	present := map[int]bool{}
	for round := range 40 {
		var writes []proto.BucketWrite
		put := func(n int) {
			value := bytes.Repeat([]byte{byte(n)}, random.IntN(2<<random.IntN(12)))
			writes = append(writes, proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(n), Value: value})
			present[n] = true
		}
		// Runs of every length go. Some rounds also have a put, or a key that is missing, repeated or out of order.
		deleting, runLength := false, 1+random.IntN(1<<random.IntN(9))
		for n := range records {
			if random.IntN(runLength) == 0 {
				deleting = !deleting
			}
			other := random.IntN(records)
			switch disturbed := round%2 == 0 && random.IntN(records/2) == 0; {
			case round%5 == 0, disturbed && other%2 == 0:
				put(n)
			case disturbed:
				writes = append(writes, deletionOf(other))
				delete(present, other)
			case deleting && present[n]:
				writes = append(writes, deletionOf(n))
				delete(present, n)
			}
		}
		noError(t, dbfile.Commit(quick.Begin, writes...))
		noError(t, dbfile.Commit(plain.beginWithoutDeleter, writes...))
		got, err := recordsIn(quick)
		noError(t, err)
		want, err := recordsIn(plain)
		noError(t, err)
		if len(got) != len(present) || !maps.Equal(got, want) {
			t.Fatalf("round %d: %d records, and %d after plain deletions, want %d", round, len(got), len(want), len(present))
		}
	}
}

func TestDeleter_AllocatesNothingForASearch(t *testing.T) {
	f, _ := markedFile(t)
	for _, stride := range []int{1, 2} {
		var keys [][]byte
		for n := 0; n < 500; n += stride {
			keys = append(keys, revisionKey(n))
		}
		allocations := testing.AllocsPerRun(1, func() {
			w, err := f.Begin()
			noError(t, err)
			defer w.Rollback()
			for _, key := range keys {
				noError(t, w.Delete(proto.BucketKey, key))
			}
		})
		if allocations > float64(len(keys)) {
			t.Errorf("%v allocations for %d deletions", allocations, len(keys))
		}
	}
}

// bbolt's cursor would use up all memory if it moved into the last page before ours.
func TestDeleter_StopsAtACycle(t *testing.T) {
	for skipped := range 500 / 7 {
		f, _ := markedFile(t)
		v, err := f.openView()
		noError(t, err)
		root := v.trees[keyBucket].root
		v.Release()
		pointAtItself(t, f, root, root)
		var writes []proto.BucketWrite
		for n := range 500 {
			if n != 7*skipped {
				writes = append(writes, deletionOf(n))
			}
		}
		if reason := damageFinding(t, dbfile.Commit(f.Begin, writes...)).Reason; !strings.Contains(reason, "ancestor") {
			t.Errorf("got %s", reason)
		}
	}
}

func TestDeleter_PassesADamagedPageThatItDoesNotNeed(t *testing.T) {
	for name, begin := range map[string]func(*File) (dbfile.FileWrite, error){
		"plain": (*File).beginWithoutDeleter, "deleter": (*File).Begin,
	} {
		t.Run(name, func(t *testing.T) {
			f := openTestFile(t, smallFile)
			var puts []proto.BucketWrite
			for n := range 500 * pageScale {
				puts = append(puts, proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(n), Value: make([]byte, 50)})
			}
			noError(t, dbfile.Commit(f.Begin, puts...))
			v, err := f.openView()
			noError(t, err)
			var leaves []uint64
			var firsts []int // of each leaf
			c, n := cursor{tree: &v.trees[keyBucket]}, 0
			for key, _ := c.seek(nil); key != nil; key, _ = c.next() {
				if !slices.Contains(leaves, c.leaf()) {
					leaves, firsts = append(leaves, c.leaf()), append(firsts, n)
				}
				n++
			}
			v.Release()
			_, err = f.generation.file.WriteAt(make([]byte, boltPageHeader), int64(leaves[1])*f.generation.pageSize)
			noError(t, err)

			write := func() (dbfile.FileWrite, error) { return begin(f) }
			noError(t, dbfile.Commit(write, deletionOf(firsts[1]-1), deletionOf(firsts[3])))
			damageFinding(t, dbfile.Commit(write, deletionOf(firsts[1]-2), deletionOf(firsts[1])))
		})
	}
}
