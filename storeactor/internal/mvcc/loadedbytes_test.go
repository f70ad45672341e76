package mvcc

import (
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func TestLoadedBytes_CountsWhatAWriteReturnsOrKeeps(t *testing.T) {
	const size = 100_000
	r := newRig(t)
	for i := range 3 {
		r.must(storetest.PutOf(fmt.Sprint(i), size))
	}
	old := r.must(storetest.PutOf("shrunk", size)).Revision
	r.put("shrunk", "")
	r.restart()
	r.must(storetest.PutOf("3", size))
	put := func(p *pb.PutRequest) *pb.InternalRaftRequest { return &pb.InternalRaftRequest{Put: p} }
	deletion := func(key, end string) *pb.InternalRaftRequest {
		d := &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end), PrevKv: true}
		return &pb.InternalRaftRequest{DeleteRange: d}
	}
	get := func(key string) *pb.RequestOp { return storetest.OpOfRange(key, 0) }
	branches := storetest.OpOfTxn([]*pb.RequestOp{get("0")}, []*pb.RequestOp{get("1"), get("3"), get("none")})
	for name, c := range map[string]struct {
		request *pb.InternalRaftRequest
		values  int64
	}{
		"a put":             {storetest.PutOf("0", 1), 0},
		"a previous value":  {put(&pb.PutRequest{Key: []byte("0"), PrevKv: true}), 1},
		"a kept value":      {put(&pb.PutRequest{Key: []byte("3"), IgnoreValue: true}), recordCopies},
		"a silent deletion": {txnOf(storetest.OpOfDelete("0", "9")), 0},
		"an old value":      {txnOf(storetest.OpOfRange("shrunk", int64(old))), 1},
		"the larger branch": {txnOf(branches), 2},
		"a deleted key":     {deletion("1", ""), 1},
		"some deleted keys": {deletion("1", "9"), 3},
	} {
		bytes, err := LoadedBytes(r.view(), c.request)
		if err != nil || bytes/size != c.values || LoadsValues(c.request) != (c.values > 0) {
			t.Errorf("%s: %d bytes, want %d values: %v", name, bytes, c.values, err)
		}
	}
}

func TestGet_AsksItsMeterBeforeItCopiesALargeValue(t *testing.T) {
	r := newRig(t)
	r.must(storetest.PutOf("small", LargeValueBytes/2))
	r.must(storetest.PutOf("large", LargeValueBytes))
	r.restart()
	for key, want := range map[string]error{"small": nil, "large": schema.ErrAnswerTooLarge} {
		v := r.view()
		ReportTo(v, refusingMeter{})
		if _, err := v.answerRange(&pb.RangeRequest{Key: []byte(key)}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", key, err, want)
		}
		if copied := v.cached(v.peek([]byte(key)).live.last()) != nil; copied != (want == nil) {
			t.Errorf("%s is in the cache: %v", key, copied)
		}
	}
}
