package watchactor

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors/actorstest"
)

// lagRig is one stream under the default bounds, on a member with plenty of memory.
type lagRig struct {
	*follower
	client *Client
	model  *model
	step   *actorstest.Stepper
}

func newLagRig(t *testing.T, watches ...*pb.WatchCreateRequest) *lagRig {
	r := new(lagRig)
	r.client, r.model, r.step = steppedRoom(t, nil)
	r.client.LimitMemory(20 << 30)
	r.follower = newFollower(t, r.client)
	for _, w := range watches {
		r.watch(w)
		r.readAll()
	}
	return r
}

func onKey(key string) *pb.WatchCreateRequest { return &pb.WatchCreateRequest{Key: []byte(key)} }

func (r *lagRig) readAll() { readAll(r.step, []*follower{r.follower}) }

func (r *lagRig) write(key string, count, bytes int) {
	for range count {
		r.client.Publish(r.model.batch([]op{{key, make([]byte, bytes)}}))
		r.step.Run(1000)
	}
}

func (r *lagRig) compact() {
	r.model.compacted = r.model.revision // unannounced, so that only the ring can have the events
	r.client.Publish(r.model.batch())
	r.step.Run(100_000)
}

func (r *lagRig) clock() *actorstest.ManualClock {
	return r.client.sys.Clock().(*actorstest.ManualClock)
}

func (r *lagRig) wait(d time.Duration) {
	for range d / time.Second {
		r.clock().Advance(time.Second)
		r.step.Run(1000)
	}
}

func TestLag_OnlyAStalledStreamLosesItsBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		count, bytes int
		reads        bool
		wait         time.Duration
		kept         bool
	}{
		"stalled":                  {count: 130, bytes: 40_000, wait: stallTime},
		"reads slowly":             {count: 200, bytes: 40_000, wait: time.Minute, reads: true, kept: true},
		"pauses briefly":           {count: 200, bytes: 40_000, wait: stallTime - time.Second, kept: true},
		"has little unread":        {count: 1000, bytes: 1000, wait: time.Minute, kept: true},
		"has what etcd would hold": {count: 129, bytes: 40_000, wait: time.Minute, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLagRig(t, onKey("k"))
			r.write("k", c.count, c.bytes)
			for range c.wait / time.Second {
				if c.reads {
					r.read(1)
				}
				r.wait(time.Second)
			}
			if held := r.client.buffered(); (held > 0) != c.kept {
				t.Errorf("%d bytes are held", held)
			}
			if slow := r.client.slowWatches(); (slow == 1) != (c.bytes > 1000 && r.seen[0]+128 < c.count) {
				t.Errorf("%d watches count as slow", slow)
			}
			if c.kept {
				r.compact()
			}
			if r.readAll(); r.seen[0] != c.count {
				t.Errorf("%d events were seen", r.seen[0])
			}
		})
	}
}

func TestLag_EveryStallIsNoticed(t *testing.T) {
	r := newLagRig(t, onKey("k"))
	for round := range 3 {
		r.write("k", 200, 40_000)
		r.read(1)
		r.wait(2 * stallTime)
		if held := r.client.buffered(); held != 0 {
			t.Fatalf("round %d: %d bytes are held", round, held)
		}
		r.readAll()
		r.wait(2 * stallTime)
	}
}

func TestLag_AStallSparesQuietWatches(t *testing.T) {
	r := newLagRig(t, onKey("quiet"), onKey("busy"))
	r.write("quiet", 3, 10)
	r.write("busy", 200, 40_000)
	r.wait(stallTime)
	if held := r.client.buffered(); held > 10_000 {
		t.Errorf("%d bytes are held", held)
	}
	r.compact()
	if r.readAll(); r.seen[0] != 3 {
		t.Errorf("the quiet watch saw %d events", r.seen[0])
	}
}

func TestLag_AWatchThatWaitsForItsTurnHasNotStalled(t *testing.T) {
	const watches, writes = 30, 10
	r := newLagRig(t)
	for i := range watches {
		r.watch(onKey(fmt.Sprint(i)))
	}
	r.readAll()
	for i := range watches {
		r.write(fmt.Sprint(i), writes, 40_000)
	}
	r.compact()
	for r.read(1) {
		r.wait(time.Second)
	}
	if len(r.canceled) > 0 || r.seen[watches-1] != writes {
		t.Errorf("%d watches were cancelled, and the last saw %d events", len(r.canceled), r.seen[watches-1])
	}
}

func TestLag_IsCappedForAClientThatIsAlwaysTooSlow(t *testing.T) {
	const watches, value = 64, 100_000 // each watch counts the shared entries, which keeps the test small
	r := newLagRig(t)
	for range watches {
		r.watch(onKey("k"))
	}
	r.readAll()
	var most int64
	for range 60 {
		r.write("k", 1, value)
		r.read(1)
		most = max(most, r.stream.reader.Stats().Bytes)
	}
	if most < outboxBytesDefault || most > outboxBytesDefault+3*value {
		t.Errorf("the stream had at most %d bytes unread", most)
	}
}

// Only an event waits for the backlog, because it is later.
func TestLag_ProgressDoesNotHoldUpOtherWatches(t *testing.T) {
	r := newLagRig(t, onKey("busy"), onKey("other"), &pb.WatchCreateRequest{Key: []byte("quiet"), ProgressNotify: true})
	r.write("busy", 100, 100_000)
	ask := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	if err := r.stream.tryRequest(&pb.WatchRequest{RequestUnion: ask}); err != nil {
		t.Fatal(err)
	}
	r.wait(2 * progressIntervalDefault)
	r.read(1)
	r.write("other", 1, 10)
	// The number of events of the busy watch that came before the last response of each watch.
	before, busy := map[int64]int{}, 0
	for range 200 {
		r.step.Run(1000)
		if f, found, _ := r.stream.poll(); found && f.WatchID == 0 {
			busy += f.events
		} else if found {
			before[f.WatchID] = busy
		}
	}
	if len(before) != 3 || before[1] != 99 || before[2] > 5 || before[watchIDNone] != 99 {
		t.Errorf("events before the response of each watch: %v", before)
	}
}
