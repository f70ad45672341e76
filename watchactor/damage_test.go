package watchactor

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// rotten finds damage at the first read of a previous value.
type rotten struct {
	*model
	damage error
}

func (r *rotten) Damage() error { return r.damage }

func (r *rotten) Value(proto.Version) ([]byte, bool) {
	r.damage = errors.New("damaged")
	return nil, false
}

func TestHistory_NoEventIsSentWithoutItsDamagedPreviousValue(t *testing.T) {
	h, step := &rotten{model: newModel()}, actorstest.NewStepper(1)
	sys := actors.NewSystem(actors.Config{Name: "damage", Clock: actorstest.NewManualClock(), Dispatcher: step})
	c, err := Spawn(sys, Config{History: h})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	h.forget = true
	h.batch([]op{put("a", "1")}, []op{put("a", "2")})
	f := newFollower(t, c)
	f.watch(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3, PrevKv: true})
	for range 10 {
		step.Run(1000)
		frame, found, err := f.stream.poll()
		if errors.Is(err, ErrStreamFailed) {
			return
		}
		if err != nil || found && !frame.Created {
			t.Fatalf("got %+v, %v", frame, err)
		}
	}
	t.Fatal("the stream does not end")
}
