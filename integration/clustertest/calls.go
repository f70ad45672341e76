package clustertest

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	callInterval = 25 * time.Millisecond
	// The workload contends on hotKeys keys and moves to new ones after callsPerKeySet calls. That leaves old keys, which
	// snapshots must preserve.
	hotKeys        = 4
	callsPerKeySet = 1000
)

// operation is one call of the workload.
type operation struct {
	*Workload
	client *client
	// set is the prefix of the hot keys. The value is unique to the operation.
	set, key, value []byte
	// expect is the key's last known mod revision.
	expect int64
}

var mix = [...]func(operation, context.Context){
	operation.get, operation.get, operation.list, operation.getStale,
	operation.put, operation.put, operation.swap, operation.swap, operation.delete,
}

// issue starts calls at a fixed rate without waiting for answers, so a paused member wakes up to reads that were sent
// after it lost leadership. The calls' timeout bounds how many are in flight.
func (w *Workload) issue(ctx context.Context, c *client) {
	ticker := time.NewTicker(callInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.draining:
			return
		case <-ticker.C:
			w.callers.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
				defer cancel()
				op, send := w.nextOperation(c)
				send(op, ctx)
			})
		}
	}
}

func (w *Workload) nextOperation(c *client) (operation, func(operation, context.Context)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.issued++
	set := fmt.Sprint(WorkloadPrefix, w.issued/callsPerKeySet, "/")
	key := fmt.Sprint(set, w.random.IntN(hotKeys))
	op := operation{Workload: w, client: c, set: []byte(set), key: []byte(key), value: fmt.Append(nil, "v", w.issued),
		expect: w.modified[key]}
	if w.padding > 0 && w.random.IntN(8) == 0 {
		op.value = append(op.value, make([]byte, w.random.IntN(w.padding))...)
	}
	return op, mix[w.random.IntN(len(mix))]
}

// count notes an acknowledged call, and the mod revision that it has shown the key to have.
func (op operation) count(calls *int, modified int64) {
	op.mu.Lock()
	defer op.mu.Unlock()
	*calls++
	op.modified[string(op.key)] = modified
}

func (op operation) get(ctx context.Context) {
	r, err := op.client.api.Range(ctx, &pb.RangeRequest{Key: op.key})
	switch {
	case err != nil:
	case len(r.Kvs) == 0:
		op.count(&op.client.reads, 0)
	default:
		op.count(&op.client.reads, r.Kvs[0].ModRevision)
	}
}

func (op operation) getStale(ctx context.Context) {
	_, _ = op.client.api.Range(ctx, &pb.RangeRequest{Key: op.key, Serializable: true}) // the history has the result
}

// list reads the hot keys and the marker at one revision, so it would see a part of a transaction.
func (op operation) list(ctx context.Context) {
	_, _ = op.client.api.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{ // the history has the result
		rangeOp(&pb.RangeRequest{Key: op.set, RangeEnd: fmt.Appendf(nil, "%s%d", op.set, hotKeys)}),
		rangeOp(&pb.RangeRequest{Key: []byte(markerKey)}),
	}})
}

func (op operation) put(ctx context.Context) {
	if r, err := op.client.api.Put(ctx, &pb.PutRequest{Key: op.key, Value: op.value}); err == nil {
		op.count(&op.client.writes, r.Header.Revision)
	}
}

// swap puts if the mod revision is as expected, and reads otherwise.
func (op operation) swap(ctx context.Context) {
	unchanged := &pb.Compare{Key: op.key, Target: pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: op.expect}}
	r, _ := op.client.api.Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{unchanged},
		Success: []*pb.RequestOp{putOp(op.key, op.value)},
		Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: op.key})},
	})
	if r.GetSucceeded() {
		op.count(&op.client.writes, r.Header.Revision)
	}
}

// delete also puts its value under markerKey, which tells it from other deletions of the key.
func (op operation) delete(ctx context.Context) {
	_, err := op.client.api.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: op.key}}},
		putOp([]byte(markerKey), op.value),
	}})
	if err == nil {
		op.count(&op.client.writes, 0)
	}
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}
