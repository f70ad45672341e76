package clustertest

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	callInterval = 25 * time.Millisecond
	// The workload contends on hotKeys keys and moves to new ones after callsPerKeySet calls. That bounds the history of
	// each key, for which Porcupine needs quadratic memory, and leaves old keys that snapshots must preserve.
	hotKeys        = 4
	callsPerKeySet = 1000
)

var mix = [...]opKind{opGet, opGet, opGet, opPut, opPut, opSwap, opSwap, opDelete}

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
				op := w.nextOperation(c)
				op.call = time.Since(w.began)
				op.unknown = op.send(ctx, c.api) != nil
				op.done = time.Since(w.began)
				w.record(c, op)
			})
		}
	}
}

func (w *Workload) nextOperation(c *client) operation {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.issued++
	key := fmt.Sprint(keyPrefix, w.issued/callsPerKeySet*hotKeys+w.random.IntN(hotKeys))
	return operation{
		member: c.name, kind: mix[w.random.IntN(len(mix))],
		key: key, value: fmt.Sprint("v", w.issued), expect: w.modified[key],
	}
}

func (w *Workload) record(c *client, op operation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case op.unknown && op.kind == opGet:
		return
	case op.unknown:
	case op.wrote:
		c.writes++
		w.modified[op.key] = op.revision
	case op.kind == opGet:
		c.reads++
		w.modified[op.key] = op.read.revision
	}
	w.history.operations = append(w.history.operations, op)
}

// send makes the call and stores its result in op.
func (op *operation) send(ctx context.Context, kv pb.KVClient) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	switch op.kind {
	case opGet:
		r, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(op.key)})
		op.revision, op.read = r.GetHeader().GetRevision(), versionIn(r)
		return err
	case opPut:
		r, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(op.key), Value: []byte(op.value)})
		op.revision, op.wrote = r.GetHeader().GetRevision(), err == nil
		return err
	default:
		r, err := kv.Txn(ctx, op.txn())
		op.revision, op.wrote = r.GetHeader().GetRevision(), r.GetSucceeded()
		if responses := r.GetResponses(); len(responses) > 0 {
			op.read = versionIn(responses[0].GetResponseRange())
		}
		return err
	}
}

func (op *operation) txn() *pb.TxnRequest {
	key := []byte(op.key)
	put := func(key []byte) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: []byte(op.value)}}}
	}
	if op.kind == opDelete {
		return &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}},
			put([]byte(markerKey)),
		}}
	}
	return &pb.TxnRequest{
		Compare: []*pb.Compare{
			{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: op.expect}},
		},
		Success: []*pb.RequestOp{put(key)},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}
}

func versionIn(r *pb.RangeResponse) version {
	if len(r.GetKvs()) == 0 {
		return version{}
	}
	return version{string(r.Kvs[0].Value), r.Kvs[0].ModRevision}
}
