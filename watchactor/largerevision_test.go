package watchactor

import (
	"context"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

const meteredKeyBytes = 5000

// metered is a history in which each deletion takes meteredKeyBytes.
type metered struct{ *model }

func (m metered) Events(r Range, from, through proto.Revision, bytes, allowed int) (
	events []proto.Event, next proto.Revision, memory int, err error) {
	events, next, err = m.read(r, from, through, bytes)
	for first, end := 0, 0; first < len(events); first = end {
		revision := events[first].Version.Main
		for memory = 0; end < len(events) && events[end].Version.Main == revision; end++ {
			if events[end].Kind == proto.EventDelete {
				memory += meteredKeyBytes
			}
		}
		switch {
		case memory <= allowed:
		case first > 0:
			return events[:first], revision, 0, nil
		default:
			return nil, revision, memory, nil
		}
	}
	return events, next, memory, err
}

func TestLargeDeletion_WaitsForItsMemoryHoweverLargeTheRingsAre(t *testing.T) {
	const keys = 100
	for capacity, want := range map[int]int{keys * meteredKeyBytes: keys, keys*meteredKeyBytes - 1: 0} {
		h := metered{newModel()}
		step, clock := actorstest.NewStepper(1), actorstest.NewManualClock()
		low := boundsDefault
		low.unreservedBytes, low.cacheBytes = 1, 1
		sys := actors.NewSystem(actors.Config{Name: "large", Clock: clock, Dispatcher: step})
		c, err := Spawn(sys, Config{History: h, bounds: &low})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Stop(context.Background()) })
		var deletion []op
		for i := range keys {
			h.batch([]op{put(fmt.Sprint("k", i), "v")})
			deletion = append(deletion, del(fmt.Sprint("k", i)))
		}
		f, credit := newFollower(t, c), &poolCredit{capacity: capacity}
		f.watch(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l")})
		step.Run(1000)
		c.Publish(h.batch(deletion))
		read := func() (frames []Frame) {
			for range 5 {
				clock.Advance(pauseMax)
				if frame, found := pollWaiting(t.Context(), f.stream, credit, step); found && !frame.Created {
					frames = append(frames, frame)
				}
			}
			return frames
		}
		frames := read()
		if len(frames) != 1 || countEvents(frames) != want || frames[0].Canceled != (want == 0) ||
			slices.Max(credit.calls) < want*meteredKeyBytes {
			t.Errorf("in %d bytes: %d events in %d frames under %v", capacity, countEvents(frames), len(frames), credit.calls)
		}
	}
}
