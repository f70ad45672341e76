package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// TestRangeChunk_PiecesAreTheRangeAtOneRevision: whatever the size of the pieces, and whatever is written between them,
// together they are the range as it was, and a compaction that passes the revision ends them.
func TestRangeChunk_PiecesAreTheRangeAtOneRevision(t *testing.T) {
	r := newRig(t)
	for i := range 57 {
		r.put(fmt.Sprintf("k%02d", i), "old")
	}
	r.checkpoint()
	q := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	view := func() *View { return NewView(r.m.State()) }
	for _, limit := range []int64{0, 1, 7, 56, 57, 58} {
		whole := &pb.RangeResponse{}
		result, err := view().Range(q)
		if err != nil {
			t.Fatal(err)
		}
		storetest.Decode(t, result, whole)
		var got []*mvccpb.KeyValue
		pinned, from := gproto.CloneOf(q), []byte(nil)
		for more := true; more; more = from != nil {
			chunk, err := ReadChunk(view(), pinned, from, limit)
			if err != nil {
				t.Fatal(err)
			}
			piece := &pb.RangeResponse{}
			storetest.Decode(t, chunk.Result, piece)
			if int64(len(piece.Kvs)) != chunk.Keys || piece.Count != 0 || piece.More {
				t.Fatalf("limit %d: a chunk of %d keys has %v", limit, chunk.Keys, piece)
			}
			got = append(got, piece.Kvs...)
			pinned.Revision, from = int64(chunk.At), chunk.Next
			r.put("k00", "new")
			r.delete("k31")
			r.put("k31", "new")
		}
		if len(got) != len(whole.Kvs) {
			t.Fatalf("limit %d: %d keys of %d", limit, len(got), len(whole.Kvs))
		}
		for i := range got {
			if !gproto.Equal(got[i], whole.Kvs[i]) {
				t.Fatalf("limit %d: key %d is %v, want %v", limit, i, got[i], whole.Kvs[i])
			}
		}
	}
	q.Revision = int64(r.m.revision) - 1
	r.must(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(r.m.revision)}})
	if _, err := ReadChunk(view(), q, []byte("k30"), 5); !errors.Is(err, schema.ErrCompacted) {
		t.Errorf("a chunk below the compact revision: %v", err)
	}
}

func TestRangeChunk_EndsEarlyAtLargeValues(t *testing.T) {
	r := newRig(t)
	for i := range 3 {
		r.put(fmt.Sprint("k", i), string(make([]byte, chunkBytesMax/2)))
	}
	chunk, err := ReadChunk(NewView(r.m.State()), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, nil, 100)
	if err != nil || chunk.Keys != 2 || string(chunk.Next) != "k2" {
		t.Errorf("%d keys, then %q: %v", chunk.Keys, chunk.Next, err)
	}
}

func TestRangeChunk_SortedPiecesAreTheSortedRange(t *testing.T) {
	r := newRig(t)
	for i := range 200 {
		r.put(fmt.Sprintf("k%02d", i*i%83), fmt.Sprint(i*7%23))
	}
	r.checkpoint()
	for target := pb.RangeRequest_VERSION; target <= pb.RangeRequest_VALUE; target++ {
		for _, limit := range []int64{0, 1, 3, 20, 41, 42, 43} {
			q := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: target}
			whole, got := &pb.RangeResponse{}, &pb.RangeResponse{}
			storetest.Decode(t, r.must(&pb.InternalRaftRequest{Range: q}), whole)
			slices.SortFunc(whole.Kvs, func(a, b *mvccpb.KeyValue) int {
				by := []int{1: cmp.Compare(a.Version, b.Version), cmp.Compare(a.CreateRevision, b.CreateRevision),
					cmp.Compare(a.ModRevision, b.ModRevision), bytes.Compare(a.Value, b.Value)}
				return cmp.Or(by[target], bytes.Compare(a.Key, b.Key))
			})
			for from, more := []byte(nil), true; more && len(got.Kvs) <= len(whole.Kvs); more = from != nil {
				chunk, err := ReadChunk(r.view(), q, from, limit)
				storetest.NoError(t, err)
				piece := &pb.RangeResponse{}
				storetest.Decode(t, chunk.Result, piece)
				got.Kvs = append(got.Kvs, piece.Kvs...)
				q.Revision, from = int64(chunk.At), chunk.Next
				r.put(string(whole.Kvs[len(got.Kvs)%len(whole.Kvs)].Key), fmt.Sprint(len(got.Kvs)%5))
			}
			if !gproto.Equal(got, &pb.RangeResponse{Kvs: whole.Kvs}) {
				t.Errorf("by %v in pieces of %d:\ngot  %v\nwant %v", target, limit, got, whole)
			}
		}
	}
}

func TestRangeChunk_SortsARangeThatOneWalkCannotPlan(t *testing.T) {
	const keys = 45
	for name, c := range map[string]struct {
		keyBytes, valueBytes int
		limit                int64
		shortened            bool
	}{
		"long keys":    {keyBytes: SortPlanBytesMax / 10},
		"large values": {valueBytes: sortBytesMax / 16},
		"a limit":      {limit: 4},
		"short plans":  {shortened: true},
	} {
		r := newRig(t)
		for i := range keys {
			r.put(fmt.Sprintf("k%02d%*s", i, c.keyBytes, ""), fmt.Sprintf("%02d%*s", i*7%keys, c.valueBytes, ""))
		}
		q := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: pb.RangeRequest_VALUE, Limit: c.limit}
		sent := 0
		for from, more := []byte(nil), true; more && sent <= keys; more = from != nil {
			chunk, err := ReadChunk(r.view(), q, from, 7)
			storetest.NoError(t, err)
			piece := &pb.RangeResponse{}
			storetest.Decode(t, chunk.Result, piece)
			if from = chunk.Next; len(piece.Kvs) == 0 || len(from) > SortPlanBytesMax {
				t.Fatalf("%s: %d keys, and a plan of %d bytes", name, len(piece.Kvs), len(from))
			}
			if c.shortened {
				from = ShortenPlan(from)
			}
			for _, kv := range piece.Kvs {
				if string(kv.Value[:2]) != fmt.Sprintf("%02d", sent) {
					t.Fatalf("%s: value %d begins with %s", name, sent, kv.Value[:2])
				}
				sent++
			}
		}
		if sent != keys {
			t.Errorf("%s: %d keys", name, sent)
		}
	}
}
