package watchactor

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// piecesOf is how many pieces of that many bytes a history of equal events makes when it is read from one end.
func piecesOf(m *model, bytes int) int {
	pieces, size := 1, 0
	for i := range m.events {
		if size >= bytes {
			pieces, size = pieces+1, 0
		}
		size += m.events[i].Size()
	}
	return pieces
}

// follower reads a stream and counts the events of each watch, which must come with rising revisions.
type follower struct {
	t        testing.TB
	stream   *Stream
	seen     map[int64]int
	last     map[int64]int64
	canceled []Frame
}

func newFollower(t testing.TB, c *Client) *follower {
	return &follower{t: t, stream: mustOpen(t, c), seen: map[int64]int{}, last: map[int64]int64{}}
}

func (f *follower) watch(r *etcdserverpb.WatchCreateRequest) {
	f.t.Helper()
	if err := f.stream.tryRequest(createRequest(r)); err != nil {
		f.t.Fatal(err)
	}
}

// read takes at most so many frames and reports whether there were any.
func (f *follower) read(most int) bool {
	f.t.Helper()
	for n := range most {
		frame, found, err := f.stream.poll()
		if err != nil {
			f.t.Fatal(err)
		}
		if !found {
			return n > 0
		}
		if frame.Canceled {
			f.canceled = append(f.canceled, frame)
		}
		for _, e := range eventsOf(&frame) {
			if f.last[frame.WatchID] >= e.Kv.ModRevision {
				f.t.Fatalf("watch %d: event of %d after %d", frame.WatchID, e.Kv.ModRevision, f.last[frame.WatchID])
			}
			f.last[frame.WatchID] = e.Kv.ModRevision
			f.seen[frame.WatchID]++
		}
	}
	return true
}

// readAll runs everything until nothing more comes.
func readAll(step *actorstest.Stepper, list []*follower) {
	for empty := 0; empty < 3; empty++ {
		step.Run(1_000_000)
		for _, f := range list {
			if f.read(1000) {
				empty = -1
			}
		}
	}
}

// TestCatchUp_SharesWhatIsRead: watches at the same place read history together, whatever their number: the work of
// reading and encoding is that of one of them.
func TestCatchUp_SharesWhatIsRead(t *testing.T) {
	const revisions, piece = 500, 5000
	for _, shape := range []struct{ streams, watches int }{{1, 1}, {10, 1}, {1, 10}, {20, scaled(100)}} {
		t.Run(fmt.Sprintf("streams=%d/watches=%d", shape.streams, shape.watches), func(t *testing.T) {
			c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes = piece })
			for i := range revisions {
				m.batch([]op{{fmt.Sprintf("k%02d", i%50), make([]byte, 100)}})
			}
			var list []*follower
			for range shape.streams {
				f := newFollower(t, c)
				list = append(list, f)
				for range shape.watches {
					f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 2})
					step.Run(1_000_000)
					f.read(1)
				}
			}
			readAll(step, list)
			for _, f := range list {
				for id := range int64(shape.watches) {
					if f.seen[id] != revisions {
						t.Fatalf("watch %d saw %d events of %d", id, f.seen[id], revisions)
					}
				}
			}
			alone, watches := piecesOf(m, piece), float64(shape.streams*shape.watches)
			if got := testutil.ToFloat64(c.metrics.history); got > 1.2*float64(alone)+2 {
				t.Errorf("%v pieces were read for %v watches, one alone needs %d", got, watches, alone)
			}
			if got := testutil.ToFloat64(c.metrics.encoded); got > 1.2*float64(alone)+2 {
				t.Errorf("%v encodings for %v watches of %d pieces", got, watches, alone)
			}
			if got := testutil.ToFloat64(c.metrics.historyServed); got < watches*float64(alone) {
				t.Errorf("%v answers to %v watches of %d pieces", got, watches, alone)
			}
		})
	}
}

// Watches that start near each other converge on the same pieces.
func TestCatchUp_SharesAmongNearbyStarts(t *testing.T) {
	const revisions, piece = 2000, 20_000
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes = piece })
	for i := range revisions {
		m.batch([]op{{string(rune('a' + i%20)), make([]byte, 100)}})
	}
	var list []*follower
	for i := range 6 {
		f := newFollower(t, c)
		list = append(list, f)
		f.watch(&etcdserverpb.WatchCreateRequest{
			Key: []byte("a"), RangeEnd: []byte("z"), StartRevision: int64(2 + i),
		})
	}
	readAll(step, list)
	if list[2].seen[0] != revisions-2 {
		t.Errorf("the watch of everything saw %d events", list[2].seen[0])
	}
	if got, alone := testutil.ToFloat64(c.metrics.history), piecesOf(m, piece); got > 2*float64(alone) {
		t.Errorf("%v pieces were read for 6 watches, one alone needs %d", got, alone)
	}
}

// TestCatchUp_ReadsNothingForClientsThatDoNotRead is field report T08: however far behind a watch is, what is read for
// it is what its client takes.
func TestCatchUp_ReadsNothingForClientsThatDoNotRead(t *testing.T) {
	const revisions, piece = 5000, 2000
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes = piece })
	for range revisions {
		m.batch([]op{{"k", make([]byte, 100)}})
	}
	f := newFollower(t, c)
	for range 20 {
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	}
	step.Run(1_000_000)

	if got := testutil.ToFloat64(c.metrics.historyBytes); got > 0 {
		t.Fatalf("%v bytes were read for a client that takes nothing", got)
	}
	if held := c.buffered(); held > 0 {
		t.Fatalf("%d bytes are held", held)
	}
	before := testutil.ToFloat64(c.metrics.historyServed)
	// The 20 answers, then four turns: the first may only ask for history.
	f.read(20)
	for range 4 {
		step.Run(1_000_000)
		f.read(1)
	}
	step.Run(1_000_000)
	if got := testutil.ToFloat64(c.metrics.historyServed) - before; got == 0 || got > 4 {
		t.Fatalf("%v pieces were served to a client that took a few", got)
	}
}

// TestCatchUp_ManyWatchesOnOneStreamWithCompaction is field report T06: hundreds of watches with previous values on one
// stream, whose client stops reading while history is compacted. Each gets its whole sequence or a cancellation with
// the compact revision.
func TestCatchUp_ManyWatchesOnOneStreamWithCompaction(t *testing.T) {
	const writes = 300
	watches := scaled(500)
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.withOutbox(100_000) })
	f := newFollower(t, c)
	for i := range watches {
		f.watch(&etcdserverpb.WatchCreateRequest{
			Key: []byte("k"), RangeEnd: []byte(fmt.Sprintf("l%03d", i)), PrevKv: true, WatchId: int64(i + 1),
		})
		step.Run(1000)
		f.read(1)
	}
	for i := range writes {
		c.Publish(m.batch([]op{{fmt.Sprintf("k%d", i%7), make([]byte, 1000)}}))
		step.Run(100_000)
		if i == writes/2 {
			m.compacted = m.revision - 20
		}
		if i%100 == 0 {
			f.read(50)
		}
	}
	canceled := map[int64]bool{}
	for _, frame := range f.canceled {
		canceled[frame.WatchID] = int64(frame.CompactRevision) > f.last[frame.WatchID]+1
	}
	next := map[int64]int64{}
	for id, last := range f.last {
		next[id] = last + 1
	}
	for empty := 0; empty < 3; empty++ {
		step.Run(1_000_000)
		for {
			frame, found, err := f.stream.poll()
			if err != nil {
				t.Fatal(err)
			}
			if !found {
				break
			}
			empty = -1
			id := frame.WatchID
			if frame.Canceled {
				if frame.CompactRevision == 0 || int64(frame.CompactRevision) <= max(next[id], 2) {
					t.Fatalf("watch %d at %d was cancelled at compact revision %d", id, next[id], frame.CompactRevision)
				}
				canceled[id] = true
			}
			for _, e := range eventsOf(&frame) {
				if want := max(next[id], 2); e.Kv.ModRevision != want || canceled[id] {
					t.Fatalf("watch %d got %d, want %d", id, e.Kv.ModRevision, want)
				}
				next[id] = e.Kv.ModRevision + 1
			}
		}
	}
	for id := int64(1); id <= int64(watches); id++ {
		if !canceled[id] && next[id] != writes+2 {
			t.Fatalf("watch %d stands at %d and was not cancelled", id, next[id])
		}
	}
	if len(canceled) == 0 {
		t.Error("no watch was overtaken by the compaction; the test tests nothing")
	}
}

// TestCatchUp_AsksAgainWhenTheReaderIsFull: reads that the reader's mailbox refuses are asked again, and nothing is
// lost.
func TestCatchUp_AsksAgainWhenTheReaderIsFull(t *testing.T) {
	m, step, clock, b := newModel(), actorstest.NewStepper(1), actorstest.NewManualClock(), boundsDefault
	b.history = actors.Bound{Messages: 1, Bytes: 1000}
	c, err := Spawn(actors.NewSystem(actors.Config{Name: "room", Clock: clock, Dispatcher: step}),
		Config{History: m, bounds: &b})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	m.batch([]op{put("k", "v")})
	var list []*follower
	for range 20 {
		f := newFollower(t, c)
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
		list = append(list, f)
	}
	for range 40 {
		step.Run(1_000_000)
		clock.Advance(catchupRetryDelay)
		for _, f := range list {
			f.read(10)
		}
	}
	refused := 0
	for _, s := range c.sys.Snapshot() {
		if s.Name == "watch/history" {
			refused = int(s.Lanes[0].Rejected)
		}
	}
	for i, f := range list {
		if f.read(10); f.seen[0] != 1 {
			t.Errorf("stream %d saw %d events", i, f.seen[0])
		}
	}
	if refused == 0 {
		t.Error("nothing was refused; the test tests nothing")
	}
}

// History may be ahead of a progress response that is under way, so it follows that response.
func TestCatchUp_WaitsForAProgressAnswer(t *testing.T) {
	f := newAccessFixture(t)
	f.model.batch([]op{put("a", "1")})
	f.request(createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("b"), ProgressNotify: true}))
	f.expect("id=0 rev=2 created")
	untold := f.model.batch([]op{put("c", "1")})
	f.request(createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2}))
	f.client.sys.Clock().(*actorstest.ManualClock).Advance(2 * progressIntervalDefault)
	f.expect("id=1 rev=3 created")
	f.client.Publish(untold)
	f.client.Publish(f.model.batch([]op{put("c", "2")}))
	f.expect("id=0 rev=3", "id=1 rev=2 PUT a@2")
}

func TestPacer_PausesOnlyDuringWrites(t *testing.T) {
	var p pacer
	now := time.Unix(1, 0)
	for i := range 1000 {
		want := min(time.Duration(i+1)*time.Millisecond, pauseMax)
		if got := p.charge(now, 2, time.Millisecond); got != want {
			t.Fatalf("stream %d pauses for %v, want %v", i, got, want)
		}
	}
	now = now.Add(time.Second)
	if got := p.charge(now, 2, time.Millisecond); got != 0 {
		t.Errorf("a pause of %v without writes", got)
	}
	if got := p.charge(now, 3, time.Millisecond); got != time.Millisecond {
		t.Errorf("a pause of %v after the others have ended", got)
	}
}

func TestCatchUp_EndsThoughWritesAreFasterThanItsPace(t *testing.T) {
	const backlog, writesPerPause = 20, 3
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes, b.eventCost = 1, time.Hour })
	f := newFollower(t, c)
	written := 0
	write := func(n int) {
		for range n {
			c.Publish(m.batch([]op{put("k", "v")}))
		}
		written += n
	}
	write(backlog)
	for id := range int64(2) { // the second watch shows that a later backlog is paced again
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
		pauses, pausesMax := 0, written
		for readAll(step, []*follower{f}); f.seen[id] < written; readAll(step, []*follower{f}) {
			if pauses++; pauses > pausesMax {
				t.Fatalf("watch %d has %d of %d events after %d pauses", id, f.seen[id], written, pausesMax)
			}
			write(writesPerPause)
			c.sys.Clock().(*actorstest.ManualClock).Advance(pauseMax)
		}
		if pauses < pausesMax-1 {
			t.Errorf("watch %d paused %d times for %d events", id, pauses, pausesMax)
		}
	}
}

// The clock stands still until the end, so no pause ends by itself.
func TestCatchUp_DoesNotPauseWhileAProgressRequestWaits(t *testing.T) {
	f := &accessFixture{t: t}
	f.client, f.model, f.step = steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes, b.eventCost = 1, time.Hour })
	f.stream = mustOpen(t, f.client)
	for range 3 {
		f.client.Publish(f.model.batch([]op{put("k", "v")}))
	}
	fromTheStart := func() {
		f.request(createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2}))
	}
	fromTheStart()
	f.expect("id=0 rev=4 created", "id=0 rev=2 PUT k@2")
	f.askProgress()
	f.expect("id=0 rev=3 PUT k@3", "id=0 rev=4 PUT k@4", "id=-1 rev=4")

	// Once the request is answered, the stream is paced again.
	fromTheStart()
	f.expect("id=1 rev=4 created")
	f.client.sys.Clock().(*actorstest.ManualClock).Advance(pauseMax)
	f.client.Publish(f.model.batch([]op{put("other", "v")}))
	f.expect("id=1 rev=2 PUT k@2")
}

func TestCatchUp_PacesWhatPilesUpDuringAStall(t *testing.T) {
	const backlog, duringStall = 2, 20
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes, b.eventCost = 1, time.Hour })
	clock, f := c.sys.Clock().(*actorstest.ManualClock), newFollower(t, c)
	write := func(key string, n int) {
		for range n {
			c.Publish(m.batch([]op{put(key, "v")}))
		}
	}
	write("k", backlog)
	f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	readAll(step, []*follower{f})
	if f.seen[0] != 1 {
		t.Fatalf("%d events before the first pause", f.seen[0])
	}
	write("k", duringStall)
	clock.Advance(catchupStallMin)
	for want := 2; want <= backlog+duringStall; want++ {
		if readAll(step, []*follower{f}); f.seen[0] != want {
			t.Fatalf("%d events after %d pauses", f.seen[0], want-1)
		}
		write("other", 1)
		clock.Advance(pauseMax)
	}
}

func TestCatchUp_LateWatcherWaitsForOnePiecePerStream(t *testing.T) {
	const others = 100
	c, m, step := steppedRoom(t, func(_ *Config, b *bounds) { b.catchupBytes, b.cacheBytes = 1, 0 })
	for range 10 * others {
		m.batch([]op{put("k", "v")})
	}
	var list []*follower
	for i := range others + 1 {
		f := newFollower(t, c)
		for j := range 5 {
			f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: int64(2 + 5*i + j)})
		}
		list = append(list, f)
	}
	for range 2 {
		step.Run(100_000)
		for _, f := range list {
			f.read(10)
		}
	}
	if seen := list[others].seen[0]; seen != 1 || m.reads > others+1 {
		t.Errorf("the last stream has %d events after %d reads", seen, m.reads)
	}
}
