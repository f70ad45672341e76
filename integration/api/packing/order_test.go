//go:build slow

package packing

import (
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

// Writers put data, and then an announcement. One stream watches both, and the checker judges its order.
func TestOrder_AnAnnouncementFollowsItsData(t *testing.T) {
	t.Parallel()
	const writers, rounds = 4, 250
	ctx := harness.Context(t, 2*time.Minute)
	calls := history.NewRecorder(history.Options{Prefix: "load/"})
	defer calls.Assume(history.Calm, "")()
	conn := calls.Conn("client", "m1", harness.Start(t, harness.Options{}).Client(t).ActiveConnection())
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	prefixes := []string{"load/data", "load/ready"}
	for _, prefix := range prefixes {
		create := &pb.WatchCreateRequest{Key: []byte(prefix + "/"), RangeEnd: []byte(prefix + "0")}
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
		if err := stream.Send(request); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	for writer := range writers {
		writing.Go(func() {
			for i := range rounds * len(prefixes) {
				key := fmt.Appendf(nil, "%s/%d/%d", prefixes[i%len(prefixes)], writer, i)
				if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: key, Value: key}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for events := 0; events < writers*rounds*len(prefixes); {
		response, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		events += len(response.Events)
	}
	writing.Wait()
	if err := calls.Check().Err(); err != nil {
		t.Error(err)
	}
}
