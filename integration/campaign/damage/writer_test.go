//go:build long

package damage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	keyCount = 200
	// Only hotKeys of them change after the first write. The others stay in old pages of the database.
	hotKeys = 80
	// Each later revision changes headKey, and then changedKeys others.
	headKey     = "head"
	changedKeys = 2
	// largeValueBytes needs overflow pages.
	largeValueBytes = 9000
)

// writer makes transactions that compare the old values and ask for them, so that applying one reads from the database.
//
// The first byte of each value is the put's position in its transaction. No call shows that, but a snapshot file does.
type writer struct {
	mu     sync.Mutex
	random *rand.Rand
	// guesses are the values that the next comparisons expect. A wrong guess only fails a transaction, which then reads
	// its keys instead.
	guesses map[string]*mvccpb.KeyValue
}

func newWriter(seed uint64) *writer {
	return &writer{random: rand.New(rand.NewPCG(seed, 0)), guesses: map[string]*mvccpb.KeyValue{}}
}

// write makes one revision. The deadline of ctx bounds its attempts.
func (w *writer) write(ctx context.Context, kv pb.KVClient) error {
	for {
		txn := w.next()
		r, err := kv.Txn(ctx, txn)
		if err != nil {
			return err
		}
		w.guessFrom(txn, r)
		if r.Succeeded {
			return nil
		}
	}
}

func (w *writer) next() *pb.TxnRequest {
	w.mu.Lock()
	defer w.mu.Unlock()
	numbers := w.random.Perm(hotKeys)[:changedKeys]
	if len(w.guesses) == 0 {
		numbers = w.random.Perm(keyCount)
	}
	txn := &pb.TxnRequest{Compare: []*pb.Compare{{
		Key: []byte(headKey), Target: pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: w.guesses[headKey].GetModRevision()},
	}}}
	w.addChange(txn, headKey)
	for _, n := range numbers {
		w.addChange(txn, fmt.Sprintf("key/%03d", n))
	}
	return txn
}

// addChange adds a put or a deletion of a key. It deletes only what the comparisons prove to exist.
func (w *writer) addChange(txn *pb.TxnRequest, name string) {
	key, old := []byte(name), w.guesses[name]
	if old != nil {
		txn.Compare = append(txn.Compare,
			&pb.Compare{Key: key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: old.Value}})
	}
	read := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}
	txn.Failure = append(txn.Failure, &pb.RequestOp{Request: read})
	if old != nil && name != headKey && w.random.IntN(6) == 0 {
		deletion := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, PrevKv: true}}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: deletion})
		return
	}
	size := 1 + w.random.IntN(300)
	if w.random.IntN(100) == 0 {
		size = largeValueBytes
	}
	value := []byte{byte(len(txn.Success))}
	for range size {
		value = append(value, byte('a'+w.random.IntN(26)))
	}
	put := &pb.PutRequest{Key: key, Value: value, Lease: w.random.Int64N(leaseCount + 1), PrevKv: true}
	txn.Success = append(txn.Success, putOp(put))
}

// guessFrom notes what a transaction has written or read.
func (w *writer) guessFrom(txn *pb.TxnRequest, r *pb.TxnResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, read := range txn.Failure {
		delete(w.guesses, string(read.GetRequestRange().Key))
	}
	for _, response := range r.Responses {
		for _, kv := range response.GetResponseRange().GetKvs() {
			w.guesses[string(kv.Key)] = kv
		}
	}
	for _, op := range txn.Success {
		if put := op.GetRequestPut(); put != nil && r.Succeeded {
			w.guesses[string(put.Key)] = &mvccpb.KeyValue{Value: put.Value, ModRevision: r.Header.GetRevision()}
		}
	}
}

func putOp(put *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}
