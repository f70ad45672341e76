package storeactor

import (
	"context"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/storetest"
)

// BenchmarkGet reads one key, as a handler does.
func BenchmarkGet(b *testing.B) {
	for _, cold := range []bool{false, true} {
		b.Run(fmt.Sprintf("cold=%v", cold), func(b *testing.B) {
			file, cacheBytes := modelfile.NewModelFile(modelfile.ModelOptions{}), int64(1<<30)
			if cold {
				cacheBytes = 1
			}
			puts := make([]*pb.InternalRaftRequest, 100_000)
			for i := range puts {
				puts[i] = storetest.PutOf(string(storetest.BenchKey(i)), 256)
			}
			executeOn(b, machineOn(b, file, cacheBytes), file, puts...)
			out := &published{}
			out.state.Store(machineOn(b, file, cacheBytes).State())
			metrics, err := newStoreMetrics(nil, out.state.Load)
			if err != nil {
				b.Fatal(err)
			}
			c := &Client{out: out, metrics: metrics}
			ctx := context.Background()
			q := &pb.RangeRequest{}
			b.ReportAllocs()
			b.ResetTimer()
			for i := range b.N {
				q.Key = benchKeys[i%len(benchKeys)]
				if result, err := c.Range(ctx, q); err != nil || result.Body.Len() < 256 {
					b.Fatal(err)
				}
			}
		})
	}
}

var benchKeys = func() [][]byte {
	keys := make([][]byte, 10_000)
	for i := range keys {
		keys[i] = storetest.BenchKey(i * 7919 % 100_000)
	}
	return keys
}()
