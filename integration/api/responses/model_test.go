//go:build slow

package responses

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strconv"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The keys are k/000 to k/299. The first is never deleted, so it leads the election "k".
const (
	keyCount   = 300
	valueBytes = 6 << 10
	prefix     = "k/"
	prefixEnd  = "k0"
)

func keyOf(i int) []byte { return fmt.Appendf(nil, "%s%03d", prefix, i) }

// state holds the revision and the value's checksum for each key. A missing key has the zero entry.
type state [keyCount]struct {
	modified int64
	sum      uint32
}

// apply stores the key-values. One without a value is a deletion.
func (s *state) apply(kvs ...*mvccpb.KeyValue) *state {
	for _, kv := range kvs {
		i, _ := strconv.Atoi(string(kv.Key[len(prefix):]))
		s[i].modified, s[i].sum = kv.ModRevision, crc32.ChecksumIEEE(kv.Value)
		if len(kv.Value) == 0 {
			s[i].modified = 0
		}
	}
	return s
}

// model is the history of the store, built only from what the writers sent and the revisions they were told.
type model struct {
	kv      pb.KVClient
	mu      sync.Mutex
	changes map[int64][]*mvccpb.KeyValue
	states  []state // by revision
}

func newModel(kv pb.KVClient) *model {
	return &model{kv: kv, changes: map[int64][]*mvccpb.KeyValue{}, states: make([]state, 2)}
}

// write applies the changes in one transaction and returns its revision. At least one must be a put.
func (m *model) write(ctx context.Context, changes ...*mvccpb.KeyValue) (int64, error) {
	txn := new(pb.TxnRequest)
	for _, kv := range changes {
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: kv.Key, Value: kv.Value}}}
		if kv.Value == nil {
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: kv.Key}}
		}
		txn.Success = append(txn.Success, op)
	}
	r, err := m.kv.Txn(ctx, txn)
	if err != nil {
		return 0, err
	}
	for _, kv := range changes {
		kv.ModRevision = r.Header.Revision
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changes[r.Header.Revision] = changes
	return r.Header.Revision, nil
}

func randomPut(random *rand.Rand, key int) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: keyOf(key), Value: fmt.Appendf(nil, "%*d", valueBytes, random.Uint64())}
}

// writeRandom changes the first key, and puts or deletes another.
func (m *model) writeRandom(ctx context.Context, random *rand.Rand) (int64, error) {
	other := randomPut(random, 1+random.IntN(keyCount-1))
	if random.IntN(5) == 0 {
		other.Value = nil
	}
	return m.write(ctx, randomPut(random, 0), other)
}

// at returns the state at a revision. No write may be in flight.
func (m *model) at(revision int64) *state {
	for next := int64(len(m.states)); next <= revision; next++ {
		m.states = append(m.states, m.states[next-1])
		m.states[next].apply(m.changes[next]...)
		delete(m.changes, next)
	}
	return &m.states[revision]
}
