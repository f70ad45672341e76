//go:build slow

package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"runtime"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

const (
	// allocationKeys is how many keys the requests below go round, and how many requests one measurement has.
	allocationKeys = 150
	// allocationRounds measurements are taken, and the lowest counts: timers add more on a slow machine.
	allocationRounds = 3
)

// TestAllocations_PerRequest bounds what the member's process allocates for requests that arrive one at a time. The
// member is built without the race detector, so the counts are the same under -race.
//
// A guarded write allocates its value five times: gRPC's codec decodes it, the proposal encodes it, raft clones the
// entry, the store encodes the record, and bbolt fills a page. The WAL, the watchers and prev_kv add none. The bound
// leaves no space for a sixth.
func TestAllocations_PerRequest(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the bounds are troupe's")
	// Commits then follow the writes, not the clock, so a slow machine makes no more of them.
	s := harness.Start(t, harness.Options{Args: []string{"--backend-batch-interval=1h", "--backend-batch-limit=150"}})
	ctx, conn := harness.Context(t, 10*limit), s.Conn(t)
	kv, small := pb.NewKVClient(conn), make([]byte, 256)
	for _, c := range []struct {
		name                 string
		objectsMax, bytesMax uint64
		send                 func(key []byte) error
	}{
		{"put", 220, 18_000, func(key []byte) error {
			_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: small})
			return err
		}},
		{"range", 85, 7_000, func(key []byte) error {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
			return err
		}},
		{"guarded write of 10 KB with two watchers", 290, 64_000, watchedUpdater(ctx, t, conn)},
	} {
		objects, bytes := allocationsPerRequest(t, s, c.send)
		t.Logf("%s: %d objects, %d bytes", c.name, objects, bytes)
		if objects > c.objectsMax || bytes > c.bytesMax {
			t.Errorf("%s: want at most %d objects and %d bytes", c.name, c.objectsMax, c.bytesMax)
		}
	}
}

// allocationsPerRequest begins with a round that creates the keys and is not counted.
func allocationsPerRequest(t *testing.T, s *harness.Server, send func(key []byte) error) (objects, bytes uint64) {
	t.Helper()
	objects, bytes = math.MaxUint64, math.MaxUint64
	for round := range 1 + allocationRounds {
		before := memStats(t, s)
		for i := range allocationKeys {
			if err := send(fmt.Appendf(nil, "namespace-%03d/application-7d9c6b5f48", i)); err != nil {
				t.Fatal(err)
			}
		}
		if after := memStats(t, s); round > 0 {
			objects, bytes = min(objects, after.Mallocs-before.Mallocs), min(bytes, after.TotalAlloc-before.TotalAlloc)
		}
	}
	return objects / allocationKeys, bytes / allocationKeys
}

// memStats reads /debug/vars, because /metrics allocates as much as a round of requests.
func memStats(t *testing.T, s *harness.Server) *runtime.MemStats {
	t.Helper()
	var vars struct{ MemStats runtime.MemStats }
	text, _ := get(t, s.URL+"/debug/vars", nil)
	if err := json.Unmarshal([]byte(text), &vars); err != nil || vars.MemStats.Mallocs == 0 {
		t.Fatalf("/debug/vars has no memstats: %v", err)
	}
	return &vars.MemStats
}

// watchedUpdater returns a function that updates a pod as kube-apiserver does, and waits for its event on two streams.
func watchedUpdater(ctx context.Context, t *testing.T, conn *grpc.ClientConn) func(name []byte) error {
	t.Helper()
	watches := []pb.Watch_WatchClient{watchPods(ctx, t, conn), watchPods(ctx, t, conn)}
	kv, value, revisions := pb.NewKVClient(conn), make([]byte, 10_000), map[string]int64{}
	return func(name []byte) error {
		key, known := append([]byte("/pods/"), name...), revisions[string(name)]
		r, err := kv.Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: known}}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
		})
		if !r.GetSucceeded() {
			return fmt.Errorf("the update of %s did not succeed: %w", key, err)
		}
		revisions[string(name)] = r.Header.Revision
		for _, w := range watches {
			got, err := w.Recv()
			if len(got.GetEvents()) != 1 || got.Events[0].GetPrevKv().GetModRevision() != known {
				return fmt.Errorf("no event of %s with the value of revision %d: %w", key, known, err)
			}
		}
		return nil
	}
}

func watchPods(ctx context.Context, t *testing.T, conn *grpc.ClientConn) pb.Watch_WatchClient {
	t.Helper()
	w, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	create := &pb.WatchCreateRequest{Key: []byte("/pods/"), RangeEnd: []byte("/pods0"), PrevKv: true}
	if err := w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		t.Fatal(err)
	}
	if r, err := w.Recv(); !r.GetCreated() {
		t.Fatalf("the watch was not created: %v", err)
	}
	return w
}
