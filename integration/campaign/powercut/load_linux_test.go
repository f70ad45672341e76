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
	"troupe/integration/internal/history"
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

// load writes and reads, and records its calls. Each write creates a key that never changes again, so that a later read
// shows whether it has lasted.
type load struct {
	calls *history.Recorder
	// noise does not compress, and has no sector of zeros.
	noise []byte

	mu     sync.Mutex
	random *rand.Rand
	issued int
}

func newLoad(seed uint64) *load {
	l := &load{
		calls: history.NewRecorder(history.Options{}), noise: make([]byte, largeBytes),
		random: rand.New(rand.NewPCG(seed, 1)),
	}
	for i := range l.noise {
		l.noise[i] = byte(l.random.Uint32())
	}
	return l
}

// start writes through the members until stop is called.
func (l *load) start(ctx context.Context, members []*clustertest.Member) (stop func()) {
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

func (l *load) write(ctx context.Context, m *clustertest.Member) error {
	l.mu.Lock()
	l.issued++
	key, bulk, size := fmt.Sprint("once/", l.issued), fmt.Sprint("bulk/", l.issued%bulkKeys), smallBytes
	if l.issued%largeEvery == 0 {
		size = largeBytes
	}
	value := l.noise[:l.random.IntN(size)]
	l.mu.Unlock()
	put := func(key string, value []byte) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}
	}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{put(key, []byte(key)), put(bulk, value)}}
	_, err := m.Recorded(l.calls, "writer").Txn(ctx, txn)
	return err
}

// revision returns the highest that a call has been answered with.
func (l *load) revision() int64 { return l.calls.Revision() }

// await waits for n more revisions.
func (l *load) await(t *testing.T, n int64) {
	t.Helper()
	want := l.revision() + n
	clustertest.Retry(t, "writes go on", func(context.Context) error {
		if got := l.revision(); got < want {
			return fmt.Errorf("revision %d, want %d", got, want)
		}
		return nil
	})
}

// read reads all keys from a member of the cluster.
func (l *load) read(t *testing.T, m *clustertest.Member) {
	t.Helper()
	readAll(t, m.Recorded(l.calls, "reader"), false)
}

// readCopy reads all keys from a member that runs on a backup, and returns its revision. That may be an old one.
func (l *load) readCopy(t *testing.T, m *clustertest.Member) int64 {
	t.Helper()
	return readAll(t, m.Recorded(l.calls, "reader of a restored copy"), true)
}

func readAll(t *testing.T, kv pb.KVClient, serializable bool) (revision int64) {
	t.Helper()
	clustertest.Retry(t, "read all keys", func(ctx context.Context) error {
		r, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Serializable: serializable})
		revision = r.GetHeader().GetRevision()
		return err
	})
	return revision
}
