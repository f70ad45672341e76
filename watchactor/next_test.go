package watchactor

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// testCredit records reservations. While exhausted, it waits for the end of the context.
type testCredit struct {
	exhausted bool
	calls     []int
}

func (*testCredit) CouldReserve(int) bool { return true }

func (c *testCredit) Reserve(ctx context.Context, bytes int) error {
	if c.exhausted && bytes > 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	c.calls = append(c.calls, bytes)
	return nil
}

func (f *accessFixture) write(key string, bytes int) {
	f.client.Publish(f.model.batch([]op{{key, make([]byte, bytes)}}))
	f.step.Run(10_000)
}

func watching(t *testing.T, keys ...string) *accessFixture {
	f := newAccessFixture(t)
	for _, key := range keys {
		watchKey(t, f.stream, key)
	}
	f.frames()
	return f
}

func TestCredit_IsNeededForLargeResponsesOnly(t *testing.T) {
	f := watching(t, "k")
	f.write("k", 100)
	if _, found, _ := f.stream.pollWith(&testCredit{exhausted: true}); !found {
		t.Fatal("a small response waits for credit")
	}
	f.write("k", reserveBytesMin)
	if _, found, _ := f.stream.pollWith(&testCredit{exhausted: true}); found {
		t.Fatal("a large response was built without credit")
	}
	var credit testCredit
	if frame, _, _ := f.stream.pollWith(&credit); !slices.Equal(credit.calls, []int{frame.bytes}) {
		t.Fatalf("reserved %v for %d bytes", credit.calls, frame.bytes)
	}
}

func TestCredit_IsNeededToReadHistory(t *testing.T) {
	c, m, step := steppedRoom(t, nil)
	m.batch([]op{{"k", make([]byte, 1<<20)}})
	f := newFollower(t, c)
	f.watch(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	credit := testCredit{exhausted: true}
	poll := func() Frame {
		step.Run(1000)
		credit.calls = nil
		frame, _, _ := f.stream.pollWith(&credit)
		return frame
	}
	for range 4 {
		if poll(); m.reads != 0 {
			t.Fatal("history was read without credit")
		}
	}
	credit.exhausted = false
	if poll(); !slices.Equal(credit.calls, []int{catchupBytesMax, 0}) {
		t.Fatalf("reserved %v for a read that the caller did not wait for", credit.calls)
	}
	if frame := poll(); !slices.Equal(credit.calls, []int{frame.bytes}) || m.reads != 1 {
		t.Fatalf("reserved %v for %d bytes, with %d reads", credit.calls, frame.bytes, m.reads)
	}
}

func TestCredit_IsReservedOnceForAllFragments(t *testing.T) {
	f := watching(t)
	f.request(createRequest(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), Fragment: true}))
	f.frames()
	f.client.Publish(f.model.batch([]op{{"a", make([]byte, 1<<20)}, {"b", make([]byte, 1<<20)}}))
	f.step.Run(1000)
	var credit testCredit
	first, _, _ := f.stream.pollWith(&credit)
	last, found, _ := f.stream.pollWith(&credit)
	if !found || first.Pinned != first.bytes+last.bytes || !slices.Equal(credit.calls, []int{first.Pinned}) {
		t.Fatalf("reserved %v and pinned %d for %d and %d bytes", credit.calls, first.Pinned, first.bytes, last.bytes)
	}
}

func TestNext_MergesOnlyWhatHasQueuedUp(t *testing.T) {
	f := watching(t, "k")
	f.write("k", 1)
	f.expect("id=0 rev=2 PUT k@2")
	f.write("k", 1)
	f.write("k", 1)
	f.write("k", joinedFrameBytesMax)
	f.expect("id=0 rev=3 PUT k@3 | id=0 rev=4 PUT k@4", "id=0 rev=5 PUT k@5")
}

func TestNext_RevisionLargerThanTheBacklogSurvivesCompaction(t *testing.T) {
	f := watching(t, "k")
	for _, bytes := range []int{1, 2 * lagBytesMin, 1} {
		f.write("k", bytes)
	}
	f.model.compacted = f.model.revision
	f.expect("id=0 rev=2 PUT k@2", "id=0 rev=3 PUT k@3", "id=0 rev=4 PUT k@4")
	if n := testutil.ToFloat64(f.client.metrics.encoded); n != 3 {
		t.Errorf("%v encodings", n)
	}
}

func TestNext_QuietWatchFallsBackToTheFirstRevisionItMissed(t *testing.T) {
	f := watching(t, "k")
	for range 5 {
		f.write("other", 1)
	}
	f.model.compacted = f.model.revision
	for range 10 {
		f.write("k", 1<<20)
		f.client.LimitMemory(4 << 20)
	}
	if held, encoded := f.client.buffered(), testutil.ToFloat64(f.client.metrics.encoded); held != 0 || encoded == 10 {
		t.Errorf("a stalled stream holds %d bytes, after %v encodings", held, encoded)
	}
	if next := drain(t, f.step, f.stream, 7); next != 17 {
		t.Errorf("saw events up to %d", next-1)
	}
}

func TestNext_RequestsDoNotStarveEvents(t *testing.T) {
	f := watching(t, "k")
	f.write("k", 1)
	for range 3 * requestsMax {
		watchKey(t, f.stream, "never")
		f.step.Run(1000)
		if frame, _, _ := f.stream.poll(); frame.events > 0 {
			return
		}
	}
	t.Fatal("the event was not sent")
}

func TestNext_PanicEndsTheStream(t *testing.T) {
	f := watching(t, "k")
	f.write("k", 1)
	f.stream.access = (*denyKey)(nil)
	_, _, err := f.stream.poll()
	if f.step.Run(1000); !errors.Is(err, ErrStreamFailed) || f.client.buffered() != 0 {
		t.Fatalf("%v, and %d bytes are held", err, f.client.buffered())
	}
}

func TestCloseSend_EndsTheStreamAfterItsLastWatch(t *testing.T) {
	f := watching(t, "k")
	if err := f.stream.CloseSend(within(t)); err != nil {
		t.Fatal(err)
	}
	f.write("k", 1)
	f.expect("id=0 rev=2 PUT k@2")
	f.access = denyKey{"k", true}
	f.write("k", 1)
	last, _, _ := f.stream.poll()
	if _, _, err := f.stream.poll(); !last.Canceled || !errors.Is(err, io.EOF) {
		t.Fatalf("%s, then %v", printFrame(&last), err)
	}
}

// Another stream's read can add a newer piece to the cache just after this stream has read the store's revision.
func TestCatchUp_HeaderCoversAPieceReadMeanwhile(t *testing.T) {
	f := watching(t)
	f.write("k", 1)
	f.client.cfg.bounds.catchupBytes = catchupBytesMax
	f.request(createRequest(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2}))
	f.step.Run(1000)
	f.model.race = func() {
		f.model.race = nil
		f.model.batch([]op{put("k", "v")})
		(&historyReader{client: f.client}).read(&historyRead{watch: f.stream.watches[0], from: 2})
	}
	f.expect("id=0 rev=2 created", "id=0 rev=3 PUT k@2 PUT k@3")
}

func TestCatchUp_CancelledWatchesTakeNoTurn(t *testing.T) {
	const cancelled = 100
	f := watching(t, "live")
	f.write("k", 1)
	for range cancelled + 1 {
		f.request(createRequest(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2}))
	}
	f.step.Run(10_000)
	for range cancelled + 2 { // takes the responses, then queues the watches for history
		_, _, _ = f.stream.poll()
	}
	for id := range int64(cancelled) {
		cancel := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id + 1}}
		f.request(&pb.WatchRequest{RequestUnion: cancel})
	}
	for range cancelled + 5 {
		f.write("live", 1)
		if frame, _, _ := f.stream.poll(); frame.WatchID == cancelled+1 && frame.events > 0 {
			return
		}
	}
	t.Fatalf("%d watches still wait for history", len(f.stream.catchup.queue))
}
