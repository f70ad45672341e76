package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func TestCursor_AgreesWithBolt(t *testing.T) {
	f := openTestFile(t, smallFile)
	random := rand.New(rand.NewPCG(1, 2))
	// Long keys make the tree deep. It begins inline, grows, and shrinks again.
	randomKey := func() []byte { return fmt.Appendf(nil, "%03d%300s", random.IntN(900), "") }
	deepest := 0
	for round := range 24 {
		var writes []proto.BucketWrite
		for range round * round {
			writes = append(writes, proto.BucketWrite{Bucket: proto.BucketLease, Key: randomKey(),
				Value: make([]byte, random.IntN(3)*random.IntN(3000)), Delete: round > 16})
		}
		noError(t, dbfile.Commit(f.Begin, writes...))
		v, err := f.openView()
		noError(t, err)
		bucket := bucketNumber(proto.BucketLease)
		for _, from := range [][]byte{nil, randomKey(), randomKey(), randomKey(), []byte("z")} {
			ours, theirs := &cursor{tree: &v.trees[bucket]}, v.buckets[bucket].Cursor()
			key, value := ours.seek(from)
			deepest = max(deepest, len(ours.path))
			for wantKey, wantValue := theirs.Seek(from); wantKey != nil; wantKey, wantValue = theirs.Next() {
				found, err := v.trees[bucket].get(wantKey)
				if !bytes.Equal(key, wantKey) || !bytes.Equal(value, wantValue) || found == nil ||
					!bytes.Equal(found, wantValue) || err != nil {
					t.Fatalf("round %d: got %.3s, want %.3s: %v", round, key, wantKey, errors.Join(err, ours.err))
				}
				key, value = ours.next()
			}
			found, err := v.trees[bucket].get(from)
			if key != nil || ours.err != nil || err != nil || (found == nil) != (v.buckets[bucket].Get(from) == nil) {
				t.Fatalf("round %d, from %.3s: ends at %.3s: %v", round, from, key, errors.Join(err, ours.err))
			}
		}
		v.Release()
	}
	if deepest < 3 {
		t.Errorf("the tree had only %d levels", deepest)
	}
}

// pointAtItself makes a page a branch whose last child is that page, as a stale version of it may be.
func pointAtItself(t *testing.T, f *File, id, branch uint64) {
	t.Helper()
	size := uint64(f.generation.pageSize)
	page := bytesOf(t, f)[branch*size:][:size]
	header := boltPage{head: page}
	if header.kind() != boltBranchPage {
		t.Fatalf("page %d is no branch", branch)
	}
	binary.LittleEndian.PutUint64(page, id)
	binary.LittleEndian.PutUint64(page[boltPageHeader+(header.count()-1)*boltElementSize+8:], id)
	_, err := f.generation.file.WriteAt(page, int64(id*size))
	noError(t, err)
}

func TestCycle_IsDamageToEveryAccess(t *testing.T) {
	accesses := map[string]func(*File, dbfile.FileView, proto.Bucket, []byte) error{
		"lookup": func(_ *File, v dbfile.FileView, bucket proto.Bucket, key []byte) error {
			_, _, err := v.Append(nil, bucket, key)
			return err
		},
		"size": func(_ *File, v dbfile.FileView, bucket proto.Bucket, key []byte) error {
			_, _, err := v.ValueSize(bucket, key)
			return err
		},
		"scan from it": func(_ *File, v dbfile.FileView, bucket proto.Bucket, key []byte) error {
			return v.Scan(bucket, key, nil, func(_, _ []byte) bool { return true })
		},
		"scan into it": func(_ *File, v dbfile.FileView, bucket proto.Bucket, _ []byte) error {
			return v.Scan(bucket, nil, nil, func(_, _ []byte) bool { return true })
		},
		"put": func(f *File, _ dbfile.FileView, bucket proto.Bucket, key []byte) error {
			return dbfile.Commit(f.Begin, proto.BucketWrite{Bucket: bucket, Key: key, Value: []byte("new")})
		},
		"delete": func(f *File, _ dbfile.FileView, bucket proto.Bucket, key []byte) error {
			return dbfile.Commit(f.Begin, proto.BucketWrite{Bucket: bucket, Key: key, Delete: true})
		},
	}
	lastKeys := map[proto.Bucket][]byte{proto.BucketKey: revisionKey(499), proto.BucketLease: []byte("99")}
	for bucket, lastKey := range lastKeys {
		for name, access := range accesses {
			t.Run(string(bucket)+"/"+name, func(t *testing.T) {
				f, _ := markedFile(t)
				v, err := f.openView()
				noError(t, err)
				defer v.Release()
				root := v.trees[bucketNumber(bucket)].root
				pointAtItself(t, f, root, root)
				v.Prefetch(bucket, [][]byte{lastKey}, true)
				if reason := damageFinding(t, access(f, v, bucket, lastKey)).Reason; !strings.Contains(reason, "ancestor") {
					t.Errorf("got %s", reason)
				}
			})
		}
	}
}

func TestCycle_AboveTheBucketsIsDamageToANewTransaction(t *testing.T) {
	for _, writable := range []bool{false, true} {
		f, _ := markedFile(t)
		v, err := f.openView()
		noError(t, err)
		pointAtItself(t, f, rootOf(v.tx).root, v.trees[keyBucket].root) // each bucket's name sorts after all revisions
		v.Release()
		if writable {
			_, err = f.Begin()
		} else {
			_, err = f.View()
		}
		if reason := damageFinding(t, err).Reason; !strings.Contains(reason, "ancestor") {
			t.Errorf("got %s", reason)
		}
	}
}

func TestWrite_AccountsForAnEmptyValueOfTheSameTransaction(t *testing.T) {
	f := openTestFile(t, smallFile)
	empty := proto.BucketWrite{Bucket: proto.BucketAlarm, Key: []byte("a")}
	noError(t, dbfile.Commit(f.Begin, empty, empty))
	noError(t, f.checkSmallBuckets())
}
