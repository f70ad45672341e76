package watchactor

import (
	"context"
	"iter"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// prefetching records the versions that are announced and those that are read.
type prefetching struct {
	*model
	announced [][]proto.Version
	read      []proto.Version
	early     int // reads before the first announcement
}

func (p *prefetching) Prefetch(versions iter.Seq[proto.Version]) {
	p.announced = append(p.announced, slices.Collect(versions))
}

func (p *prefetching) Value(v proto.Version) ([]byte, bool) {
	if p.read = append(p.read, v); len(p.announced) == 0 {
		p.early++
	}
	return p.model.Value(v)
}

func TestHistory_PrefetchesThePreviousValuesThatItReads(t *testing.T) {
	h, step := &prefetching{model: newModel()}, actorstest.NewStepper(1)
	sys := actors.NewSystem(actors.Config{Name: "prefetch", Clock: actorstest.NewManualClock(), Dispatcher: step})
	c, err := Spawn(sys, Config{History: h})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	h.batch([]op{put("a", "1")}, []op{put("b", "1")}, []op{put("z", "1")})
	h.batch([]op{put("a", "2")}) // carries its previous value
	h.forget = true
	h.batch([]op{del("b")}, []op{put("z", "2")}, []op{put("c", "1")}, []op{put("a", "3")})
	watch := func(previous bool) {
		f := newFollower(t, c)
		f.watch(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("d"), StartRevision: 2, PrevKv: previous})
		if readAll(step, []*follower{f}); f.seen[0] != 6 {
			t.Fatalf("%d events", f.seen[0])
		}
	}
	if watch(false); len(h.announced)+len(h.read) > 0 {
		t.Fatalf("without prev_kv, %v were announced and %v read", h.announced, h.read)
	}
	watch(true)
	want := []proto.Version{{Main: 3}, {Main: 5}}
	if len(h.announced) != 1 || !slices.Equal(h.announced[0], want) || !slices.Equal(h.read, want) || h.early > 0 {
		t.Errorf("announced %v and read %v, %d of them too early; want %v", h.announced, h.read, h.early, want)
	}
}
