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

// checkOrder fails if an event has overtaken a live one of another watch.
func (c *tester) checkOrder(id int64, revision proto.Revision) {
	s := c.stream
	if s.joining || c.continues {
		return
	}
	for otherID, other := range c.watches {
		served, e := s.watches[otherID], other.next()
		if otherID == id || served == nil || served.suspension != nil || e == nil || e.Version.Main >= revision {
			continue
		}
		asked := served.start != 0 && served.start <= other.created
		_, behind := served.cursor.Position()
		if !behind || !asked && s.reader.Stats().Resyncs == 0 {
			c.w.failf("watch %d got revision %d before watch %d got %d", id, revision, otherID, e.Version.Main)
		}
	}
}

func onPrefix(letter byte) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte{letter}, RangeEnd: []byte{letter + 1}}
}

// revisions reads everything, and returns the revisions of the events.
func (r *lagRig) revisions() (all []int64) {
	for quiet := 0; quiet < 10; quiet++ {
		r.step.Run(1000)
		if f, found, _ := r.stream.poll(); found {
			quiet = 0
			for _, e := range eventsOf(&f) {
				all = append(all, e.Kv.ModRevision)
			}
		}
	}
	return all
}

func TestOrder_HoldsForAsManyResponsesAsEtcdBuffers(t *testing.T) {
	for _, size := range []int{10, 1_000_000} {
		r := newLagRig(t, onPrefix('d'), onPrefix('r'))
		for range 16 {
			r.write("data", 3, size)
			r.write("ready", 1, 10)
		}
		if got := r.revisions(); len(got) != 64 || !slices.IsSorted(got) {
			t.Errorf("with values of %d bytes: %v", size, got)
		}
	}
}

func TestOrder_HistoryHoldsUpNoOtherWatch(t *testing.T) {
	r := newLagRig(t, onPrefix('r'))
	r.write("data", 100, 100_000)
	old := onPrefix('d')
	old.StartRevision = 1
	r.watch(old)
	r.write("ready", 1, 10)
	if at := slices.Index(r.revisions(), int64(r.model.revision)); at < 0 || at > 5 {
		t.Errorf("the live event came after %d old ones", at)
	}
}

func TestOrder_AnAnnouncementFollowsALargeDeletion(t *testing.T) {
	for _, oneBatch := range []bool{false, true} {
		for _, unreservedBytes := range []int{1, 8 << 20} { // a gap for all watches, or only for previous values
			h, step, clock := &sized{model: newModel()}, actorstest.NewStepper(1), actorstest.NewManualClock()
			low := boundsDefault
			low.unreservedBytes = unreservedBytes
			sys := actors.NewSystem(actors.Config{Name: "order", Clock: clock, Dispatcher: step})
			c, err := Spawn(sys, Config{History: h, bounds: &low})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Stop(context.Background()) })
			var deletion []op
			for i := range 20 {
				h.batch([]op{{fmt.Sprint("d", i), make([]byte, 1<<20)}})
				deletion = append(deletion, del(fmt.Sprint("d", i)))
			}
			h.forget = true
			f, data := newFollower(t, c), onPrefix('d')
			data.PrevKv = true
			f.watch(onPrefix('a'))
			f.watch(data)
			step.Run(1000)
			writes := [][]op{{put("a", "1")}, deletion, {put("a", "2")}, {put("d", "3")}, {put("a", "4")}}
			for chunk := range slices.Chunk(writes, map[bool]int{false: 1, true: len(writes)}[oneBatch]) {
				c.Publish(h.batch(chunk...))
			}
			var got []int64
			for range 30 {
				clock.Advance(pauseMax)
				step.Run(1000)
				if frame, found := pollWaiting(t.Context(), f.stream, &poolCredit{capacity: 64 << 20}, step); found {
					for _, e := range eventsOf(&frame) {
						got = append(got, e.Kv.ModRevision)
					}
				}
			}
			if len(got) != 24 || !slices.IsSorted(got) || h.loaded > 42<<20 {
				t.Errorf("in one batch: %v, with %d bytes: got %v, loaded %d", oneBatch, unreservedBytes, got, h.loaded)
			}
		}
	}
}

func TestOrder_AStreamThatKeepsUpSendsNoBarrier(t *testing.T) {
	r := newLagRig(t, onPrefix('d'), onPrefix('r'))
	r.write("ready", 1, 10)
	r.step.Run(1000)
	if f, found, _ := r.stream.poll(); !found || f.events != 1 || r.stream.order.barrier != nil {
		t.Errorf("found: %v, barrier: %v", found, r.stream.order.barrier)
	}
}
