package watchactor

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestLimitMemory_EvictsTheOldestAtOnce(t *testing.T) {
	const writes, value = 10, 100_000
	c, m, step := steppedRoom(t, func(cfg *Config, _ *bounds) { cfg.OutboxTotalBytes = value })
	c.LimitMemory(1 << 40)
	list := []*follower{newFollower(t, c), newFollower(t, c)}
	for i, f := range list {
		f.watch(&etcdserverpb.WatchCreateRequest{Key: fmt.Append(nil, i)})
	}
	readAll(step, list)
	for i := range 2 * writes {
		c.Publish(m.batch([]op{{fmt.Sprint(i / writes), make([]byte, value)}}))
		step.Run(1000)
	}
	all := c.LimitMemory(1 << 40)
	if all < 2*writes*value || c.LimitMemory(all) != all {
		t.Fatalf("%d bytes are held, then %d", all, c.buffered())
	}
	if held := c.LimitMemory(all - 1); held != all/2 || held != c.buffered() {
		t.Errorf("%d of %d bytes are left", held, all)
	}
	older, newer := list[0].stream.reader.Stats(), list[1].stream.reader.Stats()
	if older.Behind != 1 || newer.Behind != 0 {
		t.Errorf("the older stream has %+v, the newer %+v", older, newer)
	}
	if shown := testutil.ToFloat64(c.metrics.limit); shown != float64(all-1) {
		t.Errorf("the metric shows a limit of %v", shown)
	}
	if held := c.LimitMemory(0); held != 0 {
		t.Errorf("%d bytes are left", held)
	}
	readAll(step, list)
	for i, f := range list {
		if f.seen[0] != writes {
			t.Errorf("stream %d saw %d events", i, f.seen[0])
		}
	}
}

func TestLimitMemory_DoesNotRaiseTheBoundOfABatch(t *testing.T) {
	c, _, _ := steppedRoom(t, nil)
	for limit, want := range map[int64]int64{8 << 20: 8 << 20, 20 << 30: outboxTotalDefault} {
		c.LimitMemory(limit)
		if got := c.batchBytesMax(); got != want {
			t.Errorf("under a limit of %d, a batch may take %d bytes", limit, got)
		}
	}
}

func TestRings_CountWhatTheyKeepAlive(t *testing.T) {
	for _, shape := range []struct{ batches, events, value int }{
		{10_000, 1, 1}, {100, 500, 1}, {2000, 1, 1100}, {500, 1, 4100}, {50, 10, 4100}, {80, 1, 33_000}, {10, 1, 300_000},
	} {
		c, _, step := steppedRoom(t, nil)
		f := newFollower(t, c)
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l")})
		readAll(step, []*follower{f})
		writer := newModel() // not the client's, so that only the ring keeps the values
		for range shape.batches {
			var ops []op
			for i := range shape.events {
				ops = append(ops, op{fmt.Sprint("k", i), make([]byte, shape.value)})
			}
			c.Publish(writer.batch(ops))
			step.Run(1000)
		}
		counted, before := c.buffered(), heap()
		c.LimitMemory(0)
		freed := before - heap()
		t.Logf("%+v: %d bytes were counted and %d freed", shape, counted, freed)
		if counted == 0 || freed > counted*11/10 || freed < counted*7/10 {
			t.Errorf("%+v: the count is wrong", shape)
		}
		runtime.KeepAlive(c)
	}
}
