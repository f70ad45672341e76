//go:build slow

package packing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"troupe/integration/harness"
	"troupe/integration/testpki"
	"troupe/proto"
)

// burst makes so many transactions at once, and returns their revisions in order.
func burst(t *testing.T, client *clientv3.Client, txns, keys, bytes int) []int64 {
	ctx := harness.Context(t, waitTimeout)
	revisions := make([]int64, txns)
	var writers errgroup.Group
	for i := range txns {
		writers.Go(func() error {
			var puts []clientv3.Op
			for k := range keys {
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s/%d/%d", t.Name(), i, k), strings.Repeat("v", bytes)))
			}
			r, err := client.Txn(ctx).Then(puts...).Commit()
			if err == nil {
				revisions[i] = r.Header.Revision
			}
			return err
		})
	}
	must(t, writers.Wait())
	slices.Sort(revisions)
	return revisions
}

// expectEach wants one response for each revision of a burst.
func expectEach(t *testing.T, receive receiver, revisions []int64, keys, bytes int) {
	t.Helper()
	for _, revision := range revisions {
		r := receive.next()
		if len(r.Events) != keys || r.Header.Revision != revision {
			t.Fatalf("got %d events under header %d, want %d under %d", len(r.Events), r.Header.Revision, keys, revision)
		}
		for _, e := range r.Events {
			if e.Kv.ModRevision != revision || string(e.Kv.Value) != strings.Repeat("v", bytes) {
				t.Fatalf("revision %d has an event of %d with %d bytes", revision, e.Kv.ModRevision, len(e.Kv.Value))
			}
		}
	}
}

func TestLiveWatch_GetsOneRevisionInEachResponse(t *testing.T) {
	onEach(t, allTransports, func(t *testing.T, s *harness.Server, via transport) {
		client := s.Client(t)
		receive := via.watch(t, s, 0)
		for _, b := range []struct{ txns, keys, bytes int }{{100, 1, 10}, {100, 2, 2000}, {30, 1, 20_000}} {
			expectEach(t, receive, burst(t, client, b.txns, b.keys, b.bytes), b.keys, b.bytes)
		}
	})
}

func TestPausedJSONClient_GetsOneRevisionInEachResponse(t *testing.T) {
	harness.Slow(t)
	onEach(t, []transport{chunks, frames}, func(t *testing.T, s *harness.Server, via transport) {
		client := s.Client(t)
		receive := via.watch(t, s, 0)
		var revisions []int64
		for range 600 {
			revisions = append(revisions, burst(t, client, 1, 1, 1000)...)
		}
		expectEach(t, receive, revisions, 1, 1000)
	})
}

func largeEvents(t *testing.T, s *harness.Server, via transport) {
	client := s.Client(t)
	receive := via.watch(t, s, 0)
	for _, b := range []struct{ keys, bytes int }{{1, 30_000}, {1, 40_000}, {1, 1 << 20}, {128, 500}, {1, 1}} {
		expectEach(t, receive, burst(t, client, 1, b.keys, b.bytes), b.keys, b.bytes)
	}
}

func TestLargeEvent_IsOneChunkOrFrame(t *testing.T) { onEach(t, allTransports, largeEvents) }

func TestLargeEvent_IsOneChunkOrFrameUnderTLS(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{CA: testpki.NewCA("packing")})
	for _, via := range []transport{dataFrames, chunks, frames} {
		t.Run(via.name, func(t *testing.T) { largeEvents(t, s, via) })
	}
}

func TestObserve_SendsALargeValueAsOneChunkOrFrame(t *testing.T) {
	onEach(t, allTransports, func(t *testing.T, s *harness.Server, via transport) {
		if s.Kind == harness.Etcd && via.name == frames.name {
			return // etcd waits for the end of the request, which a websocket does not have
		}
		client := s.Client(t)
		var receive receiver
		for _, bytes := range []int{100_000, 10, 40_000} {
			burst(t, client, 1, 1, bytes)
			if receive == nil {
				receive = via.open(t, s, observeMethod, &proto.LeaderRequest{Name: []byte(t.Name())})
			}
			var r proto.LeaderResponse
			receive(&r)
			if len(r.Kv.Value) != bytes {
				t.Fatalf("got %d bytes, want %d", len(r.Kv.Value), bytes)
			}
		}
	})
}

func TestHistory_ComesInOneResponseIfItIsShort(t *testing.T) {
	onEach(t, allTransports, func(t *testing.T, s *harness.Server, via transport) {
		client := s.Client(t)
		revisions := burst(t, client, 50, 1, 100)
		other, err := client.Put(harness.Context(t, waitTimeout), "other", "")
		must(t, err)
		r := via.watch(t, s, revisions[0]).next()
		if len(r.Events) != len(revisions) || r.Header.Revision != other.Header.Revision {
			t.Errorf("got %d events under header %d, at %d", len(r.Events), r.Header.Revision, other.Header.Revision)
		}
	})
}

func TestHistory_IsWholeForAClientThatResumesAfterEachHeader(t *testing.T) {
	onEach(t, allTransports, func(t *testing.T, s *harness.Server, via transport) {
		want := burst(t, s.Client(t), 200, 1, 2000)
		var got []int64
		for from := want[0]; from <= want[len(want)-1]; {
			r := via.watch(t, s, from).next()
			for _, e := range r.Events {
				got = append(got, e.Kv.ModRevision)
			}
			from = r.Header.Revision + 1
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %d of %d events", len(got), len(want))
		}
	})
}

func TestWebsocket_AnswersPingsAndACloseAfterTheFrameThatIsUnderWay(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	c := upgrade(t, s, watchMethod, watchRequest(t, 0))
	c.frame(textFrame)
	revisions := burst(t, s.Client(t), 1, 1, 1<<20)
	_, err := c.from.Peek(1)
	must(t, err)
	pings := []string{"one", "two"}
	for _, ping := range pings {
		c.sendFrame(pingFrame, []byte(ping))
	}
	c.sendFrame(closeFrame, nil)
	expectEach(t, c.receiveFrame, revisions, 1, 1<<20)
	for _, ping := range pings {
		if pong := c.frame(pongFrame); string(pong) != ping {
			t.Errorf("the pong for %q says %q", ping, pong)
		}
	}
	c.frame(closeFrame)
}
