package watchactor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// sized is a history that counts the bytes of the values that are loaded.
type sized struct {
	*model
	loaded int
}

func (s *sized) ValueSize(v proto.Version) int {
	value, _ := s.model.Value(v)
	return len(value)
}

func (s *sized) Value(v proto.Version) ([]byte, bool) {
	value, ok := s.model.Value(v)
	s.loaded += len(value)
	return value, ok
}

// poolCredit records reservations, and knows its capacity.
type poolCredit struct {
	testCredit
	capacity int
}

func (c *poolCredit) CouldReserve(bytes int) bool { return bytes <= c.capacity }

// deleteLargeValues has one watch with previous values and one without follow a small write, a deletion of 20 MiB that
// needs a reservation, and another small write. It returns their frames.
func deleteLargeValues(t *testing.T, credit *poolCredit) (h *sized, with, without []Frame) {
	h, step := &sized{model: newModel()}, actorstest.NewStepper(1)
	clock := actorstest.NewManualClock()
	sys := actors.NewSystem(actors.Config{Name: "loading", Clock: clock, Dispatcher: step})
	c, err := Spawn(sys, Config{History: h, QueueBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop(context.Background()) })
	var deletion []op
	for i := range 20 {
		h.batch([]op{{fmt.Sprint("k", i), make([]byte, 1<<20)}})
		deletion = append(deletion, del(fmt.Sprint("k", i)))
	}
	h.forget = true
	f := newFollower(t, c)
	f.watch(&pb.WatchCreateRequest{WatchId: 1, Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true})
	f.watch(&pb.WatchCreateRequest{WatchId: 2, Key: []byte("k"), RangeEnd: []byte("l")})
	step.Run(1000)
	c.Publish(h.batch([]op{put("ka", "1")}, deletion, []op{put("kb", "1")}))
	if step.Run(1000); h.loaded > 0 {
		t.Fatalf("the group has loaded %d bytes", h.loaded)
	}
	for range 20 {
		clock.Advance(pauseMax)
		step.Run(1000)
		frame, found := pollWaiting(t.Context(), f.stream, credit, step)
		switch {
		case !found || frame.Created:
		case frame.WatchID == 1:
			with = append(with, frame)
		default:
			without = append(without, frame)
		}
	}
	return h, with, without
}

// pollWaiting is a caller of Next that keeps its reservation while the history reader works.
func pollWaiting(ctx context.Context, s *Stream, credit Credit, step *actorstest.Stepper) (Frame, bool) {
	p := pull{credit: credit}
	for range 10 {
		if err := s.pull(&p); err != nil || p.found {
			return p.frame, p.found
		}
		if p.need > p.reserved {
			_ = credit.Reserve(ctx, p.need)
			p.reserved = p.need
		}
		step.Run(1000)
	}
	return Frame{}, false
}

func countEvents(frames []Frame) (events int) {
	for _, f := range frames {
		events += f.events
	}
	return events
}

func TestLargeRevision_IsLoadedOnlyUnderAReservation(t *testing.T) {
	credit := &poolCredit{capacity: 64 << 20}
	h, with, without := deleteLargeValues(t, credit)
	if countEvents(with) != 22 || countEvents(without) != 22 {
		t.Errorf("%d events with previous values, and %d without", countEvents(with), countEvents(without))
	}
	if h.loaded < 20<<20 || h.loaded > 21<<20 || slices.Max(credit.calls) < h.loaded {
		t.Errorf("loaded %d bytes, and reserved %v", h.loaded, credit.calls)
	}
}

func TestLargeRevision_CancelsOnlyTheWatchThatCannotBeGivenIt(t *testing.T) {
	h, with, without := deleteLargeValues(t, &poolCredit{capacity: 16 << 20})
	if h.loaded > 0 || countEvents(with) != 1 || countEvents(without) != 22 {
		t.Fatalf("loaded %d bytes; %d events with previous values, and %d without", h.loaded, countEvents(with),
			countEvents(without))
	}
	const deletedAt = 23
	if last := with[len(with)-1]; !last.Canceled || last.CompactRevision != deletedAt+1 ||
		!strings.Contains(last.CancelReason, "do not fit") {
		t.Errorf("the watch ends with %+v", last)
	}
}

// sizedPast is a Past that can measure its values.
type sizedPast struct{ *sized }

func (sizedPast) Release() {}

func TestRescue_DropsOnlyPreviousValuesThatNeedAReservation(t *testing.T) {
	const keys, valueBytes = 10, 1 << 20
	for limit, want := range map[int64]int{2 * keys * valueBytes: keys, keys * valueBytes / 2: 0} {
		r := newLagRig(t)
		r.client.LimitQueues(limit)
		r.model.forget = true
		var deletion []op
		for i := range keys {
			r.write(fmt.Sprint("k", i), 1, valueBytes)
			deletion = append(deletion, del(fmt.Sprint("k", i)))
		}
		r.client.Publish(r.model.batch(deletion))
		deleted := int64(r.model.revision)
		r.write("other", 1, 1)
		r.watch(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true, StartRevision: deleted})
		r.step.Run(1000)
		r.read(1)

		before := *r.model
		r.client.Compacting(r.model.revision, sizedPast{&sized{model: &before}})
		r.compact()
		frame, _ := pollWaiting(t.Context(), r.stream, new(testCredit), r.step)
		if frame.events != keys || frame.bytes/valueBytes != want {
			t.Errorf("in %d bytes: %d events of %d bytes; cancelled: %t", limit, frame.events, frame.bytes, frame.Canceled)
		}
	}
}
