package watchactor

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// TestHub_ForgetsAGroupThatFailed: a hub that kept its address would go on being woken for every write when nobody
// watches any more.
func TestHub_ForgetsAGroupThatFailed(t *testing.T) {
	c, _, step := steppedRoom(t, nil)
	s := mustOpen(t, c)
	watchKey(t, s, "k")
	step.Run(1000)
	_ = c.groups[1].Tell(actors.Normal, nil)
	step.Run(1000)
	if c.entrance.isWatched() || !errors.Is(s.reason(), ErrRestarted) {
		t.Errorf("the hub is idle: %v; the stream ended with %v", !c.entrance.isWatched(), s.reason())
	}
}

// TestCatchUp_AsksAgainWhenHistoryIsBusy: a stream's turn does not wait for history, and the watch loses nothing.
func TestCatchUp_AsksAgainWhenHistoryIsBusy(t *testing.T) {
	m, step, clock := newModel(), actorstest.NewStepper(1), actorstest.NewManualClock()
	c, err := Spawn(actors.NewSystem(actors.Config{Name: "room", Clock: clock, Dispatcher: step}), Config{History: m})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	for range 3 {
		m.batch([]op{put("k", "v")})
	}
	m.busy = 2
	s := mustOpen(t, c)
	create := createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	if err := s.tryRequest(create); err != nil {
		t.Fatal(err)
	}
	if next := drain(t, step, s, 2); next != 2 || m.reads != 1 {
		t.Fatalf("%d reads gave events up to %d", m.reads, next-1)
	}
	clock.Advance(catchupRetryDelay)
	drain(t, step, s, 2)
	clock.Advance(catchupRetryDelay)
	if next := drain(t, step, s, 2); next != 5 || m.reads != 3 {
		t.Fatalf("%d reads gave events up to %d", m.reads, next-1)
	}
}
