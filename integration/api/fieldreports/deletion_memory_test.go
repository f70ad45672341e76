//go:build slow

package fieldreports

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

// startSmall starts a member whose clients may hold less than 64 MiB.
func startSmall(t *testing.T) *api {
	harness.TroupeOnly(t, "etcd runs out of memory")
	return newAPI(t, harness.Start(t, harness.Options{Env: harness.NewContainer(t, 80<<20).Env()}))
}

func wantError(t *testing.T, err error, code codes.Code, part string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want %v with %q", err, code, part)
	}
}

func TestDelete_PreviousValuesThatDoNotFitFailOnlyWhoeverAsksForThem(t *testing.T) {
	harness.Slow(t)
	const keys = 80
	a := startSmall(t)
	value := bytes.Repeat([]byte("v"), 1<<20)
	for i := range keys {
		a.put(fmt.Sprint("big/", i), string(value))
	}
	from, to := []byte("big/"), []byte("big0")
	plain := a.watch(&pb.WatchCreateRequest{Key: from, RangeEnd: to})
	previous := a.watch(&pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true})
	if !a.receive(plain).Created || !a.receive(previous).Created {
		t.Fatal("the watches were not created")
	}

	_, err := pb.NewKVClient(a.conn).DeleteRange(a.ctx, &pb.DeleteRangeRequest{Key: from, RangeEnd: to, PrevKv: true})
	wantError(t, err, codes.OutOfRange, "the write was applied")
	deleted := a.receive(plain)
	if len(deleted.Events) != keys || a.count("big/", "big0") != 0 {
		t.Fatalf("%d events, and %d keys are left", len(deleted.Events), a.count("big/", "big0"))
	}
	if ended := a.receive(previous); !ended.Canceled || ended.CompactRevision != deleted.Events[0].Kv.ModRevision+1 {
		t.Errorf("the watch with previous values gets %d events, compacted at %d", len(ended.Events), ended.CompactRevision)
	}
}

func TestDelete_OfMoreKeysThanFitIsRefusedAndSmallerRangesPass(t *testing.T) {
	harness.Slow(t)
	const ranges, keysEach = 20, 15_000
	a := startSmall(t)
	kv := pb.NewKVClient(a.conn)
	for first := 0; first < ranges*keysEach; first += 100 {
		txn := &pb.TxnRequest{}
		for i := first; i < first+100; i++ {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "many/%d/%d", i%ranges, i)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		if _, err := kv.Txn(a.ctx, txn); err != nil {
			t.Fatal(err)
		}
	}
	_, err := kv.DeleteRange(a.ctx, &pb.DeleteRangeRequest{Key: []byte("many/"), RangeEnd: []byte("many0")})
	wantError(t, err, codes.FailedPrecondition, "change fewer keys at once")
	for i := range ranges {
		done, err := kv.DeleteRange(a.ctx, &pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "many/%d/", i),
			RangeEnd: fmt.Appendf(nil, "many/%d0", i)})
		if err != nil || done.Deleted != keysEach {
			t.Fatalf("range %d: %d keys deleted: %v", i, done.GetDeleted(), err)
		}
	}
}
