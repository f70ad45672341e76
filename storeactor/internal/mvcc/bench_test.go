package mvcc

import (
	"bytes"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

// filledRig has n keys of 256 bytes, all in memory unless cold.
func filledRig(b *testing.B, n int, cold bool) *rig {
	r := newRig(b)
	value := bytes.Repeat([]byte("v"), 256)
	for i := range n {
		_, _ = r.run(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: storetest.BenchKey(i), Value: value}}, false)
	}
	r.cache = 1 << 30
	r.restart()
	if cold {
		r.m.cache.Limit(0)
	}
	return r
}

// BenchmarkPut executes puts in batches of one and of a hundred, publishing after each batch as the actor does.
func BenchmarkPut(b *testing.B) {
	for _, size := range []int{1, 100} {
		b.Run(fmt.Sprintf("batch=%d", size), func(b *testing.B) {
			r := filledRig(b, 100_000, false)
			value := bytes.Repeat([]byte("v"), 256)
			requests := make([]*pb.InternalRaftRequest, 100_000)
			for i := range requests {
				requests[i] = &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: storetest.BenchKey(i * 7919 % 100_000),
					Value: value}}
			}
			var keep *State
			b.ReportAllocs()
			b.ResetTimer()
			for i := 0; i < b.N; i += size {
				commands := make([]proto.Command, size)
				for j := range commands {
					commands[j] = proto.Command{
						Index: r.m.applied + 1 + proto.Index(j), Term: 1, Request: requests[(i+j)%len(requests)],
						Answer: storetest.Discard{},
					}
				}
				r.m.Execute(&proto.Batch{Commands: commands})
				o := r.m.TakeOutput()
				keep = r.m.State()
				r.m.Recycle(&o)
				if i%10_000 == 0 {
					r.m.recent.trim(r.m.revision) // the file is not what is measured
				}
			}
			_ = keep
		})
	}
}

// BenchmarkRange reads 10,000 keys of 256 bytes.
func BenchmarkRange(b *testing.B) {
	for _, q := range []struct {
		name string
		cold bool
		q    *pb.RangeRequest
	}{
		{"hot", false, &pb.RangeRequest{}},
		{"cold", true, &pb.RangeRequest{}},
		{"keys-only", false, &pb.RangeRequest{KeysOnly: true}},
		{"count-only", false, &pb.RangeRequest{CountOnly: true}},
		{"limit=500", false, &pb.RangeRequest{Limit: 500}},
		{"lock", false, &pb.RangeRequest{SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND, Limit: 1}},
		{"by-mod", false, &pb.RangeRequest{SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND}},
	} {
		b.Run(q.name, func(b *testing.B) {
			r := filledRig(b, 10_000, q.cold)
			q.q.Key, q.q.RangeEnd = []byte("bench/"), []byte("bench0")
			v := r.view()
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				result, err := v.Range(q.q)
				if err != nil {
					b.Fatal(err)
				}
				if result.Body.Release != nil {
					result.Body.Release()
				}
			}
		})
	}
}

// BenchmarkGet reads one of 100,000 cached keys.
func BenchmarkGet(b *testing.B) {
	const keys = 100_000
	v := filledRig(b, keys, false).view()
	requests := make([]*pb.RangeRequest, keys)
	get := func(i int) {
		if _, err := v.Range(requests[i%keys]); err != nil {
			b.Fatal(err)
		}
	}
	for i := range requests {
		requests[i] = &pb.RangeRequest{Key: storetest.BenchKey(i * 7919 % keys)}
		get(i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		get(i)
	}
}
