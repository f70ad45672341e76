//go:build long

package powercut

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

const (
	writers = 4
	// Each write also replaces one of bulkKeys values. One in largeEvery has up to largeBytes, so that writes span pages
	// and compactions free some.
	bulkKeys   = 16
	largeEvery = 8
	largeBytes = 256 << 10
	smallBytes = 600
)

// ledger writes keys that are never changed again, and remembers those that were acknowledged.
type ledger struct {
	mu     sync.Mutex
	random *rand.Rand
	// noise does not compress, and has no sector of zeros.
	noise     []byte
	issued    int
	revisions map[string]int64
	newest    int64
}

func newLedger(seed uint64) *ledger {
	l := &ledger{random: rand.New(rand.NewPCG(seed, 1)), noise: make([]byte, largeBytes), revisions: map[string]int64{}}
	for i := range l.noise {
		l.noise[i] = byte(l.random.Uint32())
	}
	return l
}

// load writes through the members until stop is called.
func (l *ledger) load(ctx context.Context, members []*clustertest.Member) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for i := range writers {
		running.Go(func() {
			for ctx.Err() == nil {
				if l.write(ctx, members[i%len(members)]) != nil {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (l *ledger) write(ctx context.Context, m *clustertest.Member) error {
	l.mu.Lock()
	l.issued++
	key, bulk, size := fmt.Sprint("ledger/", l.issued), fmt.Sprint("bulk/", l.issued%bulkKeys), smallBytes
	if l.issued%largeEvery == 0 {
		size = largeBytes
	}
	value := l.noise[:l.random.IntN(size)]
	l.mu.Unlock()
	put := func(key string, value []byte) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}
	}
	r, err := m.API.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{put(key, []byte(key)), put(bulk, value)}})
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revisions[key], l.newest = r.Header.Revision, max(l.newest, r.Header.Revision)
	return nil
}

// revision returns the highest acknowledged revision.
func (l *ledger) revision() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest
}

// await waits for n more revisions.
func (l *ledger) await(t *testing.T, n int64) {
	t.Helper()
	want := l.revision() + n
	clustertest.Retry(t, "writes go on", func(context.Context) error {
		if got := l.revision(); got < want {
			return fmt.Errorf("revision %d, want %d", got, want)
		}
		return nil
	})
}

// check requires that m has at least that revision, and every acknowledged write up to its own, each applied once.
func (l *ledger) check(t *testing.T, m *clustertest.Member, least int64) {
	t.Helper()
	var r *pb.RangeResponse
	clustertest.Retry(t, "read from "+m.String(), func(ctx context.Context) (err error) {
		r, err = m.API.Range(ctx, &pb.RangeRequest{Key: []byte("ledger/"), RangeEnd: []byte("ledger0")})
		return err
	})
	stored := map[string]int64{}
	for _, kv := range r.Kvs {
		if stored[string(kv.Key)] = kv.ModRevision; kv.Version != 1 || string(kv.Value) != string(kv.Key) {
			t.Fatalf("%s has %v", m, kv)
		}
	}
	if r.Header.Revision < least {
		t.Fatalf("acknowledged writes are lost: %s has revision %d, want at least %d", m, r.Header.Revision, least)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, revision := range l.revisions {
		if revision <= r.Header.Revision && stored[key] != revision {
			t.Fatalf("acknowledged writes are lost: %s has %s at revision %d, want %d", m, key, stored[key], revision)
		}
	}
}
