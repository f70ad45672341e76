package watchactor

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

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

func TestOrder_AStreamThatKeepsUpSendsNoBarrier(t *testing.T) {
	r := newLagRig(t, onPrefix('d'), onPrefix('r'))
	r.write("ready", 1, 10)
	r.step.Run(1000)
	if f, found, _ := r.stream.poll(); !found || f.events != 1 || r.stream.order.barrier != nil {
		t.Errorf("found: %v, barrier: %v", found, r.stream.order.barrier)
	}
}
