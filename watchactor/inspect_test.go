package watchactor

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
)

// TestInspect_ShowsTheFurthestBehindFirst: a client that does not read is what one sees, with its watches and the
// revision each has come to.
func TestInspect_ShowsTheFurthestBehindFirst(t *testing.T) {
	m := newModel()
	low := new(boundsDefault).withOutbox(1000)
	c, err := Spawn(actors.NewSystem(actors.Config{Name: "inspect"}), Config{History: m, bounds: low})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 20 {
		m.batch([]op{put("k", "v")})
		m.batch([]op{{"k", make([]byte, 500)}})
	}
	idle, slow := mustOpen(t, c), mustOpen(t, c)
	watchKey(t, idle, "other")
	for _, start := range []int64{30, 2} {
		r := createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: start})
		if err := slow.Request(ctx, r); err != nil {
			t.Fatal(err)
		}
	}
	for { // until the slow stream has its watches
		infos, err := c.Inspect(ctx, 1, 10)
		if err := errors.Join(err, ctx.Err()); err != nil {
			t.Fatal(err)
		}
		if len(infos) != 1 {
			t.Fatalf("%d streams are shown", len(infos))
		}
		one := infos[0]
		if one.Stream != uint64(slow.id) || one.Watches != 2 || len(one.Shown) != 2 {
			continue
		}
		if w := one.Shown[0]; !w.Behind || w.Next > one.Shown[1].Next || string(w.Key) != "k" || string(w.End) != "l" {
			t.Fatalf("shows %+v", one.Shown)
		}
		break
	}
	if infos, err := c.Inspect(ctx, 10, 1); err != nil || len(infos) != 2 || len(infos[0].Shown) != 1 {
		t.Fatalf("shows %+v, %v", infos, err)
	}
	if err := c.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Inspect(ctx, 1, 1); !errors.Is(err, ErrStopped) {
		t.Fatalf("after the stop: %v", err)
	}
}

func TestInspect_NeedsNeitherATurnNorAReader(t *testing.T) {
	c, m, step := steppedRoom(t, nil)
	mustOpen(t, c)
	watchKey(t, mustOpen(t, c), "k")
	step.Run(1000)
	c.Publish(m.batch([]op{{"k", make([]byte, 500)}}))
	step.Run(1000)
	infos, err := c.Inspect(within(t), 1, 1)
	if err != nil || len(infos) != 1 || infos[0].QueuedBytes < 500 || infos[0].Shown[0].Next != 2 {
		t.Fatalf("shows %+v, %v", infos, err)
	}
}

func TestInspect_ShowsAStalledClientFirst(t *testing.T) {
	c, m, step := steppedRoom(t, nil)
	watchKey(t, mustOpen(t, c), "busy")
	stalled := mustOpen(t, c)
	watchKey(t, stalled, "k")
	step.Run(1000)
	if _, err := stalled.Next(within(t), nil); err != nil { // the client never takes this response
		t.Fatal(err)
	}
	for _, key := range []string{"busy", "busy", "busy", "k"} {
		c.Publish(m.batch([]op{put(key, "v")}))
		step.Run(1000)
	}
	stalled.sending.begin(&Frame{}, time.Now().Add(-time.Minute))
	infos, err := c.Inspect(within(t), 2, 1)
	if err != nil || infos[0].Stalled < time.Minute || infos[0].Shown[0].Unsent != 5 || infos[1].Stalled != 0 {
		t.Fatalf("shows %+v, %v", infos, err)
	}
	if _, err := stalled.Next(within(t), nil); err != nil {
		t.Fatal(err)
	}
	if info := stalled.inspect(1); info.Stalled >= time.Minute || info.Shown[0].Unsent != 0 {
		t.Fatalf("after the client has read: %+v", info)
	}
}
