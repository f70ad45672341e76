package gateway

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/gateway/internal/admission"
	"troupe/storeactor"
)

// The number of calls bounds no memory: what large requests hold until they are answered is bounded together. Beyond
// that, more are refused, and everything that is small passes.
func TestInput_LargeRequestsInFlightAreBoundedTogether(t *testing.T) {
	const size = 200 << 10
	e := newReadyEdge(t, nil)
	letGo := blockReads(t, e)
	kv, ctx, first := pb.NewKVClient(e.conn), within(t), make(chan error, 1)
	go func() {
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: bytes.Repeat([]byte("l"), size),
			SortTarget: pb.RangeRequest_VALUE, SortOrder: pb.RangeRequest_ASCEND})
		first <- err
	}()
	eventually(t, "the first is in flight", func() bool { return e.admission.Work.Count() == 1 })
	release := leaveMemory(t, e, littleMemory)

	_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: make([]byte, size)})
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	_, err = kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: []byte("a"), Value: make([]byte, size)}}}}})
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: make([]byte, requestBytesFree/2)}); err != nil {
		t.Errorf("a small put: %v", err)
	}
	if _, err := pb.NewLeaseClient(e.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}); err != nil {
		t.Errorf("a grant: %v", err)
	}
	if _, err := healthpb.NewHealthClient(e.conn).Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
		t.Errorf("gRPC health: %v", err)
	}
	openWatch(t, e, make([]byte, 40<<10))
	e.watched(t)
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="request_bytes"} 2`,
		fmt.Sprint(`troupe_gateway_open_bound{kind="request_bytes"} `, float64(e.admission.Capacity())))
	if open := gateShown(e, "request_bytes"); open != e.admission.Used(admission.Request) {
		t.Errorf("the debug page shows %d", open)
	}
	release()
	letGo()
	if err := <-first; err != nil {
		t.Errorf("the one that was admitted: %v", err)
	}
	eventually(t, "the room is given back", func() bool { return e.admission.Used(admission.Request) == 0 })
	if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: make([]byte, size)}); err != nil {
		t.Errorf("a large put afterwards: %v", err)
	}
}

// Large messages on streams count until they have been passed on.
func TestInput_LargeMessagesOnStreamsAreBoundedTogether(t *testing.T) {
	const size = 200 << 10
	e := newReadyEdge(t, nil)
	release := leaveMemory(t, e, littleMemory)
	refused := openWatch(t, e, make([]byte, size))
	e.watched(t)
	_, err := refused.Recv()
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	openWatch(t, e, []byte("small"))
	e.watched(t)
	if _, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("a"),
		Value: make([]byte, 32<<10)}); err != nil {
		t.Errorf("a modest put: %v", err)
	}
	release()
	passed := openWatch(t, e, make([]byte, size))
	e.watched(t)
	if r, err := passed.Recv(); err != nil || !r.Created {
		t.Errorf("a large one alone: %v, %v", r, err)
	}
	eventually(t, "the room is given back", func() bool { return e.admission.Used(admission.Control) == 0 })
}

// openWatch opens a watch stream and creates a watch of a key.
func openWatch(t *testing.T, e *edge, key []byte) pb.Watch_WatchClient {
	t.Helper()
	w, err := pb.NewWatchClient(e.conn).Watch(within(t))
	if err == nil {
		err = w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: key}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// gateShown is what the debug page says is inside a gate.
func gateShown(e *edge, name string) int64 {
	g := pagesMember{e.Server}.Load()
	for _, one := range g.Limits {
		if one.Name == name {
			return one.Open
		}
	}
	return -1
}

// Nested transactions in flight are bounded together: more are refused, small ones pass, and all is given back.
func TestTxnInput_LargeOnesAreBoundedTogether(t *testing.T) {
	e := newReadyEdge(t, nil)
	large, small := new(pb.TxnRequest), new(pb.TxnRequest)
	nested := func(ops []*pb.RequestOp) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}}}
	}
	large.Success = nested(slices.Repeat(nested(nil), 120))
	for range 5 { // each within the bounds
		large.Success = append(large.Success, large.Success[0])
	}
	small.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}}}
	if err := storeactor.CheckTxn(large, txnOpsDefault); err != nil {
		t.Fatal(err)
	}
	kv := pb.NewKVClient(e.conn)
	release := leaveMemory(t, e, littleMemory)
	_, err := kv.Txn(within(t), large)
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if _, err := kv.Txn(within(t), small); err != nil {
		t.Errorf("a small one: %v", err)
	}
	release()
	if _, err := kv.Txn(within(t), large); err != nil {
		t.Errorf("a large one afterwards: %v", err)
	}
	eventually(t, "the room is given back", func() bool { return e.admission.Used(admission.Txn) == 0 })
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="txn_bytes"} 1`)
	large.Success = make([]*pb.RequestOp, 100_000)
	for i := range large.Success {
		large.Success[i] = new(pb.RequestOp)
	}
	_, err = kv.Txn(within(t), large)
	wantStatus(t, err, codes.InvalidArgument, "etcdserver: too many operations in txn request")
}
