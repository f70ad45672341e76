//go:build slow

package packing

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

// These tests set only lower bounds on times, which a slow machine cannot break.

func openWatches(ctx context.Context, t *testing.T, s *harness.Server) (pb.Watch_WatchClient, receiver) {
	stream, err := pb.NewWatchClient(s.Conn(t)).Watch(ctx)
	must(t, err)
	return stream, func(into proto.Message) { must(t, stream.RecvMsg(into)) }
}

func TestCompactedWatch_PacesAClientThatRepeatsIt(t *testing.T) {
	onEach(t, []transport{plainGRPC}, func(t *testing.T, s *harness.Server, _ transport) {
		const tries = 8
		client := s.Client(t)
		revisions := burst(t, client, 2, 1, 1)
		_, err := client.Compact(harness.Context(t, waitTimeout), revisions[1])
		must(t, err)
		stream, receive := openWatches(harness.Context(t, waitTimeout), t, s)
		began := time.Now()
		for range tries {
			must(t, stream.Send(watchRequest(t, revisions[0])))
			if first, second := receive.next(), receive.next(); !first.Created || second.CompactRevision != revisions[1] {
				t.Fatalf("got %v and then %v", first, second)
			}
		}
		if took := time.Since(began); took < tries*50*time.Millisecond {
			t.Errorf("%d tries took only %v", tries, took)
		}
	})
}

// eetcd cancels its last watch, closes its side, and resets the stream after the confirmation.
func TestFinishedWatchStream_LeavesItsClientTimeToResetIt(t *testing.T) {
	onEach(t, []transport{plainGRPC}, func(t *testing.T, s *harness.Server, _ transport) {
		ctx, reset := context.WithTimeout(t.Context(), waitTimeout)
		defer reset()
		stream, receive := openWatches(ctx, t, s)
		must(t, stream.Send(watchRequest(t, 0)))
		cancel := &pb.WatchCancelRequest{WatchId: receive.next().WatchId}
		began := time.Now()
		must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}))
		must(t, stream.CloseSend())
		if r := receive.next(); !r.Canceled {
			t.Fatalf("got %v", r)
		}
		if s.Kind == harness.Etcd { // which never ends the stream
			time.AfterFunc(2*time.Second, reset)
		}
		_, err := stream.Recv()
		if took := time.Since(began); took < time.Second || s.Kind != harness.Etcd && !errors.Is(err, io.EOF) {
			t.Errorf("the stream ends after %v with %v", took, err)
		}
	})
}
