package gateway

import (
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestServer_TellsWhenManyCallsComeTogether(t *testing.T) {
	var told, reading atomic.Int64
	var blocked sync.RWMutex
	e := newReadyEdge(t, func(c *Config) { c.Crowded = func() { told.Add(1) } })
	e.room.set(func() {
		e.room.rangeHook = func(*pb.RangeRequest) {
			reading.Add(1) // the call has already looked at how many others there are
			blocked.RLock()
			defer blocked.RUnlock()
		}
	})
	kv := pb.NewKVClient(e.conn)
	for round := range int64(2) {
		reading.Store(0)
		blocked.Lock()
		var calls sync.WaitGroup
		start := func(n int) {
			for range n {
				calls.Go(func() {
					if _, err := kv.Range(within(t), &pb.RangeRequest{Key: []byte("k")}); err != nil {
						t.Error(err)
					}
				})
			}
		}
		start(crowdedCalls - 1)
		eventually(t, "all are being worked on", func() bool { return reading.Load() == crowdedCalls-1 })
		before := told.Load()
		start(2)
		eventually(t, "two more are being worked on", func() bool { return reading.Load() == crowdedCalls+1 })
		blocked.Unlock()
		if before != 2*round {
			t.Errorf("told %d times before there are many, want %d", before, 2*round)
		}
		eventually(t, "told of each", func() bool { return told.Load() == 2*(round+1) })
		calls.Wait()
		eventually(t, "all have left", func() bool { return e.admission.Work.Count() == 0 })
	}
}
