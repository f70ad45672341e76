package mvcc

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
)

func TestFirstByRevision_AgreesWithTheFullSort(t *testing.T) {
	r, random := newRig(t), rand.New(rand.NewPCG(1, 1))
	key := func() string { return fmt.Sprintf("k%d", random.IntN(200)) }
	selected, sorted := 0, 0
	for step := range 600 {
		switch step % 20 {
		case 0:
			txn := &pb.TxnRequest{}
			for _, suffix := range []string{"a", "b"} {
				txn.Success = append(txn.Success,
					&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key() + suffix)}}})
			}
			r.mustRun(&pb.InternalRaftRequest{Txn: txn})
		case 1, 2:
			r.delete(key())
		default:
			r.put(key(), "v")
		}
		q := &pb.RangeRequest{SortTarget: pb.RangeRequest_CREATE + pb.RangeRequest_SortTarget(random.IntN(2)),
			SortOrder:         pb.RangeRequest_ASCEND + pb.RangeRequest_SortOrder(random.IntN(2)),
			MaxCreateRevision: int64(random.IntN(2) * random.IntN(600))}
		v, keys := r.view(), schema.PrefixRange([]byte("k"))
		all, total, _ := v.sortedItems(q, keys, v.revision)
		q.Limit = 1 + random.Int64N(16)
		first, count, err := v.firstByRevision(q, keys, v.revision)
		if errors.Is(err, errTie) {
			sorted++
			continue
		}
		selected++
		// The item after the limit only says that there are more.
		want, n := all[:min(len(all), int(q.Limit)+1)], min(len(all), int(q.Limit))
		if count != total || len(first) != len(want) || n > 0 && !reflect.DeepEqual(first[:n], want[:n]) {
			t.Fatalf("%v: %d keys, first %+v; want %d, %+v", q, count, first, total, want)
		}
	}
	if selected < 100 || sorted < 100 {
		t.Errorf("%d ranges were selected and %d had equal revisions; the test needs both", selected, sorted)
	}
}

func TestFirstByRevision_AllocatesNothingPerKey(t *testing.T) {
	r := newRig(t)
	for i := range 5000 {
		r.put(fmt.Sprintf("lock/%04d", i), "")
	}
	v := r.view()
	q := &pb.RangeRequest{Key: []byte("lock/"), RangeEnd: []byte("lock0"), Limit: 1, SortTarget: pb.RangeRequest_CREATE,
		SortOrder: pb.RangeRequest_DESCEND}
	allocations := testing.AllocsPerRun(10, func() {
		if result, err := v.ranged(q, v.revision); err != nil || result.Count != 5000 || !result.More {
			t.Fatalf("%+v, %v", result, err)
		}
	})
	if allocations > 10 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestFirstByRevision_SelectsAtAnyLimit(t *testing.T) {
	const keys = 500
	r := newRig(t)
	order := rand.New(rand.NewPCG(1, 2)).Perm(keys)
	for _, key := range order {
		r.put(fmt.Sprint("k", key), "")
	}
	v := r.view()
	for _, limit := range []int64{16, 17, 100, keys - 1, keys, math.MaxInt64} {
		q := &pb.RangeRequest{Limit: limit, SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND}
		items, count, err := v.sortedItems(q, schema.PrefixRange([]byte("k")), v.revision)
		if err != nil || count != keys || int64(len(items)) != min(limit, keys-1)+1 {
			t.Fatalf("limit %d: kept %d of %d keys, %v", limit, len(items), count, err)
		}
		for i, item := range items {
			if want := fmt.Sprint("k", order[i]); string(item.key) != want {
				t.Fatalf("limit %d: item %d is %s, want %s", limit, i, item.key, want)
			}
		}
	}
}
