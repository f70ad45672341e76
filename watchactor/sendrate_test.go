package watchactor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors/actorstest"
)

// A large Kubernetes cluster writes this many pods a second, of this size.
const podsPerSecond, podBytes = 1500, 10_000

// busyMember has the default bounds and pacing. Its actors and streams get to run only once per turn.
type busyMember struct {
	t       *testing.T
	client  *Client
	model   *model
	step    *actorstest.Stepper
	clock   *actorstest.ManualClock
	streams []*Stream
	seen    []int // events of each stream
	written int
	largest int // response
}

func newBusyMember(t *testing.T, streams int) *busyMember {
	b := &busyMember{t: t, seen: make([]int, streams)}
	b.client, b.model, b.step = steppedRoom(t, func(_ *Config, low *bounds) {
		*low = boundsDefault
		low.withOutbox(lagBytesMin) // so that a short stall sends a stream to history
	})
	b.clock, b.model.forget = b.client.sys.Clock().(*actorstest.ManualClock), true
	for range streams {
		f := newFollower(t, b.client)
		f.watch(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true})
		readAll(b.step, []*follower{f})
		b.streams = append(b.streams, f.stream)
	}
	return b
}

// write publishes the writes of a duration as one batch, and lets that time pass.
func (b *busyMember) write(d time.Duration) {
	var txns [][]op
	value := make([]byte, podBytes)
	for range podsPerSecond * d / time.Second {
		txns = append(txns, []op{{fmt.Sprint("k", b.written%10), value}})
		b.written++
	}
	b.client.Publish(b.model.batch(txns...))
	b.step.Run(10_000)
	b.clock.Advance(d)
}

// read takes at most one response from each stream, and returns by how many events the last of them lags.
func (b *busyMember) read() (lag int) {
	for i, s := range b.streams {
		f, _, err := s.poll()
		if err != nil {
			b.t.Fatal(err)
		}
		b.seen[i] += f.events
		b.largest = max(b.largest, f.bytes)
	}
	return b.written - slices.Min(b.seen)
}

// A piece takes two turns, in which more is written than a piece of the usual size holds.
func TestSendRate_FastClientsCatchUpOnABusyMember(t *testing.T) {
	const turn, stall = 10 * time.Millisecond, time.Second
	b := newBusyMember(t, 2)
	for range stall / turn {
		b.write(turn)
	}
	var took time.Duration
	for ; b.read() > 0; took += turn {
		if took > stall {
			t.Fatalf("%v of %d events after %v: less than twice the write rate", b.seen, b.written, took)
		}
		b.write(turn)
	}
	t.Logf("caught up in %v, with %d reads", took, b.model.reads)
	if b.model.reads == 0 || b.largest >= b.client.limit {
		t.Errorf("%d reads, and a response of %d bytes", b.model.reads, b.largest)
	}
}

// Each turn brings two batches, which together are larger than a response of the usual size.
func TestSendRate_FastClientStaysOnItsRing(t *testing.T) {
	b := newBusyMember(t, 1)
	for range 40 {
		b.write(10 * time.Millisecond)
		b.write(10 * time.Millisecond)
		b.read()
	}
	if lag, resyncs := b.read(), b.client.rings.Stats().Resyncs; lag > 0 || resyncs > 0 {
		t.Errorf("%d events behind, after %d resyncs", lag, resyncs)
	}
}

func TestSendRate_SlowClientGetsSmallResponses(t *testing.T) {
	b := newBusyMember(t, 1)
	for range 50 {
		b.write(20 * time.Millisecond)
	}
	for i := 0; b.largest < 4*responseBytesWanted; i++ {
		if b.read(); i == 100 {
			t.Fatalf("responses grow to only %d bytes", b.largest)
		}
		b.write(10 * time.Millisecond)
	}
	b.clock.Advance(sendRateWindow)
	before := b.seen[0]
	b.largest = 0
	for range 20 {
		b.read()
		b.step.Run(10_000)
		b.clock.Advance(sendRateWindow / 2)
	}
	if b.seen[0] == before || b.largest > responseBytesWanted {
		t.Errorf("%d events, in responses of up to %d bytes", b.seen[0]-before, b.largest)
	}
}
