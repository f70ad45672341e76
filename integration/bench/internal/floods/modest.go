package floods

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
)

const (
	// modestInterval separates two puts of the modest client, and two gets.
	modestInterval = 20 * time.Millisecond
	modestKey      = "/modest/key"
)

// modestClient sends puts and linearizable gets by the clock. No call waits for another, and each is timed from when
// it was due, so a stall counts for every call that it meets.
type modestClient struct {
	calls sync.WaitGroup

	mu         sync.Mutex
	puts, gets meter.Latencies // of failed calls too
	failed     int
	err        error // the first
}

// send starts the calls that fall due in the given time. It does not wait for their answers.
func (m *modestClient) send(ctx context.Context, kv pb.KVClient, length time.Duration) {
	put := func(ctx context.Context) error {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(modestKey), Value: make([]byte, rpc.ValueBytes)})
		return err
	}
	get := func(ctx context.Context) error {
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(modestKey)})
		return err
	}
	begin := time.Now()
	for offset := time.Duration(0); offset < length && ctx.Err() == nil; offset += modestInterval {
		m.startAt(ctx, begin.Add(offset), put, &m.puts)
		m.startAt(ctx, begin.Add(offset+modestInterval/2), get, &m.gets)
	}
}

func (m *modestClient) startAt(
	ctx context.Context, due time.Time, call func(context.Context) error, into *meter.Latencies,
) {
	time.Sleep(time.Until(due))
	m.calls.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, rpc.CallLimit)
		defer cancel()
		err := call(ctx)
		took := time.Since(due)
		m.mu.Lock()
		defer m.mu.Unlock()
		*into = append(*into, took)
		if err != nil {
			m.failed++
			m.err = cmp.Or(m.err, err)
		}
	})
}

// wait waits for all answers. The fields can be read after it.
func (m *modestClient) wait() {
	m.calls.Wait()
	slices.Sort(m.puts)
	slices.Sort(m.gets)
}
