//go:build slow

package responses

import (
	"errors"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestWatch_HalfClosedStreamEndsWithItsLastWatch(t *testing.T) {
	harness.TroupeOnly(t, "etcd keeps such a stream open")
	conn := harness.Start(t, harness.Options{}).Conn(t)
	ctx, kv := harness.Context(t, limit), pb.NewKVClient(conn)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func(start int64) *pb.WatchRequest {
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: keyOf(0), StartRevision: start}}}
	}
	cancel := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}
	exchange := func(responses int, requests ...*pb.WatchRequest) pb.Watch_WatchClient {
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		must(err)
		for _, r := range requests {
			must(stream.Send(r))
		}
		must(stream.CloseSend())
		for range responses {
			_, err := stream.Recv()
			must(err)
		}
		return stream
	}
	live := exchange(3, create(0), cancel, create(0))
	_, err := kv.Put(ctx, &pb.PutRequest{Key: keyOf(0)})
	must(err)
	if m, err := live.Recv(); err != nil || len(m.Events) != 1 {
		t.Errorf("a stream with a watch left: %v, %v", m, err)
	}
	_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: 2})
	must(err)
	for name, stream := range map[string]pb.Watch_WatchClient{
		"no request": exchange(0), "refused": exchange(1, create(-1)), "canceled": exchange(2, create(0), cancel),
		"compacted": exchange(2, create(1)),
	} {
		if m, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("%s: %v, %v; want the end of the stream", name, m, err)
		}
	}
}
