package watchactor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// TestRings_AreBoundedTogether is field report T09: streams whose clients stop reading, and then
// read again all at once, hold no more together than the bound says, and each gets its complete sequence.
func TestRings_AreBoundedTogether(t *testing.T) {
	const streams, total, value, piece, writes = 40, 200_000, 2000, 30_000, 400
	c, m, step := steppedRoom(t, func(cfg *Config, b *bounds) { cfg.OutboxTotalBytes, b.catchupBytes = total, piece })
	var list []*follower
	for i := range streams {
		f := newFollower(t, c)
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: fmt.Append(nil, "l", i%4)})
		list = append(list, f)
	}
	readAll(step, list)
	peak := int64(0)
	look := func() { peak = max(peak, c.buffered()) }
	for i := range writes {
		c.Publish(m.batch([]op{{fmt.Sprint("k", i%5), make([]byte, value)}}))
		for range 200 {
			step.Step()
			look()
		}
	}
	step.Run(1_000_000)
	if look(); peak < total-2*value {
		t.Fatalf("%d bytes were held at most; the test does not reach the bound", peak)
	}
	for empty := 0; empty < 3; empty++ {
		for range 500 {
			step.Step()
			look()
		}
		for _, f := range list {
			if f.read(2) {
				empty = -1
			}
		}
	}
	if peak > total {
		t.Errorf("%d bytes were held, the bound is %d", peak, total)
	}
	for i, f := range list {
		if f.seen[0] != writes {
			t.Errorf("stream %d saw %d events of %d", i, f.seen[0], writes)
		}
	}
	if held := c.buffered(); held != 0 {
		t.Errorf("%d bytes are left", held)
	}
}

// TestCache_IsBounded: kept pieces stay within the bound, encodings included, and go when nobody uses them.
func TestCache_IsBounded(t *testing.T) {
	const most = 30_000
	m, step, clock, b := newModel(), actorstest.NewStepper(1), actorstest.NewManualClock(), boundsDefault
	b.cacheBytes, b.extraBytes, b.catchupBytes, b.eventCost, b.mebibyteCost = most, most/4, 4000, 0, 0
	c, err := Spawn(actors.NewSystem(actors.Config{Name: "room", Clock: clock, Dispatcher: step}),
		Config{History: m, bounds: &b})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	for range 1000 {
		m.batch([]op{{"k", make([]byte, 100)}})
	}
	f := newFollower(t, c)
	for _, prev := range []bool{true, false} {
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2, PrevKv: prev})
	}
	peak := 0.0
	for empty := 0; empty < 3; empty++ {
		for range 50 {
			step.Step()
			peak = max(peak, testutil.ToFloat64(c.metrics.cached))
		}
		if f.read(10) {
			empty = -1
		}
	}
	if peak == 0 || peak > most {
		t.Errorf("%v bytes were kept at most", peak)
	}
	for range 2 {
		clock.Advance(cacheLifetime)
		step.Run(1000)
	}
	if kept := testutil.ToFloat64(c.metrics.cached); kept != 0 {
		t.Errorf("%v bytes are kept for nobody", kept)
	}
}

// ending is a room with streams that end in the middle of everything.
type ending struct {
	t    *testing.T
	c    *Client
	m    *model
	step *actorstest.Stepper
}

func (e *ending) some(turns int) {
	for range turns {
		e.step.Step()
	}
}

// open makes a stream with watches of every kind: behind, in step, of keys and of ranges.
func (e *ending) open() *follower {
	f := newFollower(e.t, e.c)
	for i := range 10 {
		f.watch(&etcdserverpb.WatchCreateRequest{
			Key: []byte(fmt.Sprint("k", i)), RangeEnd: []byte("l"), StartRevision: int64(2 * (i % 2)), ProgressNotify: true,
		})
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: int64(200 * (i % 2))})
	}
	e.some(50)
	e.c.Publish(e.m.batch([]op{put("k", "v"), put("k1", "v")}))
	return f
}

// ways are the ways in which a stream ends.
func (e *ending) ways() map[string]func(*follower) {
	return map[string]func(f *follower){
		"closed at once": func(f *follower) { f.stream.Close() },
		"closed in the middle": func(f *follower) {
			e.some(200)
			f.read(7)
			f.stream.Close()
		},
		"cancelled by the client": func(f *follower) {
			for range 4 {
				e.step.Run(100_000)
				f.read(100)
			}
			for id := range int64(20) {
				r := &etcdserverpb.WatchRequest_CancelRequest{CancelRequest: &etcdserverpb.WatchCancelRequest{WatchId: id}}
				if err := f.stream.tryRequest(&etcdserverpb.WatchRequest{RequestUnion: r}); err != nil {
					e.t.Fatal(err)
				}
			}
			readAll(e.step, []*follower{f})
			if n := testutil.ToFloat64(e.c.metrics.watches) + testutil.ToFloat64(e.c.metrics.groups); n != 0 {
				e.t.Errorf("%v watches and groups after all were cancelled", n)
			}
			f.stream.Close()
		},
		"overtaken by compaction": func(f *follower) {
			e.some(300)
			e.m.compacted = e.m.revision
			readAll(e.step, []*follower{f})
			e.m.compacted = 0
			f.stream.Close()
		},
		"failed": func(f *follower) { f.stream.fail(ErrStreamFailed) },
		"by a panic of the reader of history": func(*follower) {
			e.some(300)
			_ = e.c.history.Tell(actors.Normal, nil)
		},
	}
}

// ended returns why the stream has ended.
func (f *follower) ended() error {
	_, _, err := f.stream.poll()
	return err
}

// TestStreams_FreeEverythingHoweverTheyEnd ends streams in every way there is, in the middle of everything, and looks
// for what is left: gauges, bytes and actors.
func TestStreams_FreeEverythingHoweverTheyEnd(t *testing.T) {
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.withOutbox(5000).catchupBytes = 1000 })
	e := &ending{t, c, m, step}
	base := actorsOf(c)
	for range 300 {
		m.batch([]op{{"k", make([]byte, 200)}})
	}
	ways := e.ways()
	for _, name := range sortedKeys(ways) {
		f := e.open()
		ways[name](f)
		step.Run(1_000_000)
		if f.ended() == nil {
			t.Errorf("%s: the stream goes on", name)
		}
		for what, n := range map[string]float64{
			"streams": testutil.ToFloat64(c.metrics.streams), "watches": testutil.ToFloat64(c.metrics.watches),
			"slow": testutil.ToFloat64(c.metrics.slow), "pending": testutil.ToFloat64(c.metrics.waiting),
			"groups": testutil.ToFloat64(c.metrics.groups), "bytes": testutil.ToFloat64(c.metrics.buffered),
			"on their way": testutil.ToFloat64(c.metrics.onTheWay),
		} {
			if n != 0 {
				t.Errorf("%s: %v %s are left", name, n, what)
			}
		}
		if left := actorsOf(c); left != base {
			t.Errorf("%s: actors %s, at first %s", name, left, base)
		}
	}
	f := e.open()
	if err := c.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	if err := f.ended(); !errors.Is(err, ErrStopped) {
		t.Errorf("after the stop: %v", err)
	}
	step.Run(1000)
	if left := actorsOf(c); left != "" {
		t.Errorf("actors %s outlive the stop", left)
	}
}

func actorsOf(c *Client) string {
	var names []string
	for _, s := range c.sys.Snapshot() {
		names = append(names, s.Name)
	}
	return strings.Join(names, " ")
}

// TestIdleWatches_FitAMillionIntoAGibibyte measures what a watch of a single key costs while nothing happens, its share
// of the stream included, when there are a hundred on each of many streams.
func TestIdleWatches_FitAMillionIntoAGibibyte(t *testing.T) {
	streams, each := scaled(300), 100
	c, _, step := steppedRoom(t, nil)
	before := heap()
	list := make([]*Stream, streams)
	for i := range list {
		list[i] = mustOpen(t, c)
		for k := range each {
			watchKey(t, list[i], fmt.Sprintf("/registry/pods/namespace-%04d/pod-%08d", i, k))
		}
		step.Run(100_000)
		for {
			if _, found, _ := list[i].poll(); !found {
				break
			}
		}
	}
	step.Run(1_000_000)
	if n := testutil.ToFloat64(c.metrics.watches); int(n) != streams*each {
		t.Fatalf("%v watches were created", n)
	}
	cost := (heap() - before) / int64(streams*each)
	t.Logf("an idle watch costs %d bytes", cost)
	if cost > 1000 {
		t.Errorf("an idle watch costs %d bytes", cost)
	}
	runtime.KeepAlive(list)
}

// Deletions are small, but their previous values may not be.
func TestCatchUp_PreviousValuesCountForAPiece(t *testing.T) {
	const keys, value = 100, 100_000
	c, m, step := steppedRoom(t, nil)
	m.forget = true
	for i := range keys {
		m.batch([]op{{fmt.Sprint("k", i), make([]byte, value)}})
	}
	for i := range keys {
		m.batch([]op{del(fmt.Sprint("k", i))})
	}
	f := newFollower(t, c)
	f.watch(&etcdserverpb.WatchCreateRequest{
		Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: keys + 2, PrevKv: true,
	})
	readAll(step, []*follower{f})
	if bytes := c.cache.pieces[0].bytes; bytes > 2*catchupBytesMax+value || f.seen[0] != keys {
		t.Errorf("a piece has %d bytes, and %d events arrived", bytes, f.seen[0])
	}
}

// Half of the ranges have their own group. They filter out all events, so only routing allocates.
func TestRouting_CopiesNoEventsPerRange(t *testing.T) {
	const ranges, events = 100, 5000
	c, m, step := steppedRoom(t, func(cfg *Config, _ *bounds) { cfg.Groups = ranges / 2 })
	f := newFollower(t, c)
	for i := range ranges {
		f.watch(&etcdserverpb.WatchCreateRequest{
			Key: []byte("k"), RangeEnd: fmt.Append(nil, "l", i),
			Filters: []etcdserverpb.WatchCreateRequest_FilterType{etcdserverpb.WatchCreateRequest_NOPUT},
		})
	}
	readAll(step, []*follower{f})
	ops := []op{put("a", "")}
	for i := range events {
		ops = append(ops, put(fmt.Sprint("k", i), ""))
	}
	batch := m.batch(ops)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.Publish(batch)
	step.Run(100_000)
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 10*ranges*events {
		t.Errorf("routing allocated %d bytes", bytes)
	}
}

func TestRings_StalledStreamsDelayNoOther(t *testing.T) {
	c, m, step := steppedRoom(t, func(cfg *Config, _ *bounds) { cfg.OutboxTotalBytes = 100_000 })
	var list []*follower
	for i := range 10 {
		list = append(list, newFollower(t, c))
		list[i].watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: fmt.Append(nil, "l", i%2)})
	}
	readAll(step, list)
	for i := range 20 {
		c.Publish(m.batch([]op{{"k", make([]byte, 10_000)}}))
		step.Run(1000)
		if list[0].read(1); list[0].seen[0] != i+1 {
			t.Fatalf("event %d is late", i)
		}
	}
	if behind := c.rings.Stats().Behind; behind != len(list)-1 || m.reads != 0 {
		t.Errorf("%d watches are behind, after %d reads of history", behind, m.reads)
	}
}

func TestRouting_EncodesNoMoreOfABatchThanTheRingsHold(t *testing.T) {
	const ranges, events, fitting = 50, 100, 4
	var txns [][]op
	for i := range events {
		txns = append(txns, []op{{fmt.Sprint("k", i), make([]byte, 1000)}})
	}
	c, m, step := steppedRoom(t, func(cfg *Config, _ *bounds) {
		cfg.OutboxTotalBytes = fitting * events * 1000
		cfg.Groups = ranges / 2
	})
	var list []*follower
	for i := range ranges {
		list = append(list, newFollower(t, c))
		list[i].watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: fmt.Append(nil, "l", i)})
	}
	readAll(step, list)
	c.Publish(m.batch(txns...))
	step.Run(100_000)
	if encoded := testutil.ToFloat64(c.metrics.encoded); encoded < 1 || encoded > fitting {
		t.Errorf("the batch was encoded %v times before anybody read it", encoded)
	}
	readAll(step, list)
	for _, f := range list {
		if f.seen[0] != events {
			t.Errorf("a stream got %d events", f.seen[0])
		}
	}
}

// A watch that is sent to history is cancelled by a prompt compaction, so that must not happen without need.
func TestRouting_PreviousValuesCountOnlyWhereTheyAreWatched(t *testing.T) {
	const ranges, events, fitting = 20, 100, 4
	var puts, deletes []op
	for i := range events {
		puts, deletes = append(puts, op{fmt.Sprint("k", i), make([]byte, 4000)}), append(deletes, del(fmt.Sprint("k", i)))
	}
	for name, c := range map[string]struct {
		previous, cancel bool
		least, most      float64
	}{
		"without prev_kv":           {least: ranges, most: ranges},
		"with prev_kv":              {previous: true, least: 1, most: fitting},
		"after prev_kv watches end": {previous: true, cancel: true, least: ranges, most: ranges},
	} {
		t.Run(name, func(t *testing.T) {
			room, m, step := steppedRoom(t, func(cfg *Config, _ *bounds) { cfg.OutboxTotalBytes = fitting * events * 4000 })
			room.Publish(m.batch(puts))
			var list []*follower
			for i := range ranges {
				list = append(list, newFollower(t, room))
				end := fmt.Append(nil, "l", i)
				list[i].watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: end, PrevKv: c.previous})
				if c.cancel {
					list[i].watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: end})
					first := &etcdserverpb.WatchRequest_CancelRequest{CancelRequest: &etcdserverpb.WatchCancelRequest{}}
					if err := list[i].stream.tryRequest(&etcdserverpb.WatchRequest{RequestUnion: first}); err != nil {
						t.Fatal(err)
					}
				}
			}
			readAll(step, list)
			room.Publish(m.batch(deletes))
			step.Run(100_000)
			if encoded := testutil.ToFloat64(room.metrics.encoded); encoded < c.least || encoded > c.most {
				t.Errorf("the batch was encoded %v times, want %v to %v", encoded, c.least, c.most)
			}
		})
	}
}
