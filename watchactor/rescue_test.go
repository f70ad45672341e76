package watchactor

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// resume opens a stream that watches "k" from a revision, and has read nothing but the confirmation.
func (r *lagRig) resume(from proto.Revision) *follower {
	f := newFollower(r.t, r.client)
	f.watch(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: int64(from)})
	r.step.Run(1000)
	f.read(1)
	return f
}

func (r *lagRig) announceAndCompact() {
	r.model.compact(r.client, r.model.revision)
	r.step.Run(100_000)
}

func (r *lagRig) expectNothingHeld() {
	r.t.Helper()
	if held := r.client.buffered(); held != 0 || r.model.pasts != 0 {
		r.t.Errorf("%d bytes and %d views are held", held, r.model.pasts)
	}
}

func TestRescue_WatchesShareOneCopy(t *testing.T) {
	const writes, value, streams = 100, 20_000, 30
	r := newLagRig(t)
	r.write("k", writes, value)
	var list []*follower
	for i := range proto.Revision(streams) {
		list = append(list, r.resume(2+i))
	}
	if reads := testutil.ToFloat64(r.client.metrics.history); reads != 0 {
		t.Errorf("%v pieces were read ahead without a compaction", reads)
	}
	r.announceAndCompact()
	if held := r.client.buffered(); held > writes*value*5/4 || r.model.pasts != 0 {
		t.Errorf("%d bytes and %d views are held", held, r.model.pasts)
	}
	readAll(r.step, list)
	for i, f := range list {
		if f.seen[0] != writes-i {
			t.Errorf("stream %d saw %d events", i, f.seen[0])
		}
	}
	r.expectNothingHeld()
}

func TestRescue_SurvivesSeveralCompactions(t *testing.T) {
	r := newLagRig(t)
	r.write("k", 20, 100_000)
	f := r.resume(2)
	for range 3 {
		r.write("other", 3, 1)
		r.model.compact(r.client, r.model.revision)
		f.read(1) // before the reader has heard of it
		r.wait(stallTime / 2)
		f.read(1)
		r.write("k", 20, 100_000)
	}
	if readAll(r.step, []*follower{f}); f.seen[0] != 80 {
		t.Errorf("%d events were seen", f.seen[0])
	}
	r.expectNothingHeld()
}

func TestRescue_TakesOnlyFreeMemory(t *testing.T) {
	r := newLagRig(t, onKey("live"))
	r.client.LimitMemory(3 << 20)
	r.write("k", 50, 100_000)
	far, near := r.resume(2), r.resume(47)
	r.write("live", 10, 100_000)
	r.announceAndCompact()
	readAll(r.step, []*follower{r.follower, far, near})
	if r.seen[0] != 10 || near.seen[0] != 5 || len(far.canceled) != 1 {
		t.Errorf("the live watch saw %d events, the near one %d; the far one got %v", r.seen[0], near.seen[0], far.canceled)
	}
	r.expectNothingHeld()
}

func TestRescue_GivesMemoryBack(t *testing.T) {
	for name, lose := range map[string]func(*lagRig){
		"limit": func(r *lagRig) { r.client.LimitMemory(1 << 20) },
		"stall": func(r *lagRig) { r.wait(stallTime) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLagRig(t)
			r.write("k", 140, catchupBytesMax)
			f := r.resume(2)
			r.announceAndCompact()
			lose(r)
			r.expectNothingHeld()
			if readAll(r.step, []*follower{f}); f.seen[0] != 0 || len(f.canceled) != 1 {
				t.Errorf("%d events, and %v", f.seen[0], f.canceled)
			}
		})
	}
}

func TestRescue_ReadsNothingForAStalledStream(t *testing.T) {
	r := newLagRig(t, onKey("k"))
	r.write("k", 200, 40_000)
	r.wait(stallTime)
	r.announceAndCompact()
	r.expectNothingHeld()
}

func TestRescue_EndsWhenHistoryIsUnavailableOrLate(t *testing.T) {
	for _, late := range []bool{false, true} {
		r := newLagRig(t)
		r.write("k", 10, 100)
		f := r.resume(2)
		if !late {
			r.model.busy = 1
		}
		r.model.compact(r.client, r.model.revision)
		if late {
			r.clock().Advance(2 * rescueTime)
		}
		if readAll(r.step, []*follower{f}); len(f.canceled) != 1 {
			t.Errorf("late=%v: %d events, and %v", late, f.seen[0], f.canceled)
		}
		r.expectNothingHeld()
	}
}

func TestRescue_ReleasesEveryView(t *testing.T) {
	r := newLagRig(t, onKey("k"))
	for range 2 * rescuesMax {
		r.model.batch([]op{put("k", "v")})
		r.model.compact(r.client, r.model.revision)
	}
	if r.model.pasts != rescuesMax {
		t.Errorf("%d views wait", r.model.pasts)
	}
	if err := r.client.Stop(within(t)); err != nil {
		t.Fatal(err)
	}
	r.model.compact(r.client, r.model.revision)
	r.expectNothingHeld()
}

func TestRescue_DoesNotStarveOtherReads(t *testing.T) {
	r := newLagRig(t)
	r.write("k", 100, catchupBytesMax)
	r.resume(2)
	r.model.compact(r.client, r.model.revision)
	other := newFollower(t, r.client)
	other.watch(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: int64(r.model.revision)})
	for other.seen[0] == 0 && r.model.pasts > 0 {
		r.step.Step()
		other.read(1)
	}
	if r.model.pasts == 0 {
		t.Error("the other stream has waited for the whole rescue")
	}
}

// A follower applies the deletion, a put and the compaction in one turn, which announces the compaction first.
func TestRescue_SavesWatchesFromTheGapOfALargeDeletion(t *testing.T) {
	for _, memory := range []int64{1 << 30, 0} {
		r := newLagRig(t, onKey("idle"), onKey("busy"))
		r.client.cfg.bounds.unreservedBytes = 1
		r.write("data", 1, 1)
		r.client.LimitMemory(memory)
		unread := 0
		if memory > 0 {
			unread = 3 // so that the watch has not reached the gap
		}
		r.write("busy", unread, 1)
		turn := r.model.batch([]op{del("data")}, []op{put("busy", "v")})
		r.announceAndCompact()
		r.client.Publish(turn)
		r.readAll()
		r.write("idle", 1, 1)
		r.readAll()
		if len(r.canceled) > 0 || r.seen[0] != 1 || r.seen[1] != unread+1 {
			t.Errorf("with %d bytes: saw %v, and %v", memory, r.seen, r.canceled)
		}
		r.expectNothingHeld()
	}
}
