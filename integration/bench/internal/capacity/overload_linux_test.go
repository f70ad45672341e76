//go:build long

package capacity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

// killsEtcd has the size of each load at which etcd is killed in 256 MiB: the smallest that
// "just bench scenario=capacity rows=256 only=etcd" reported as killed, rounded up. For clients and calls, errors end
// that search first, so larger sizes were tried one by one, each on a fresh member.
var killsEtcd = map[string]int{
	"clients": 2800, "json": 2900, "calls": 20_000, "lists": 15, "suspended": 45, "lagging": 1200,
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOverload_BeginsAboveWhatEtcdServes(t *testing.T) {
	for _, r := range allRows() {
		once := search{first: r.guess, limit: r.guess, factor: factorMax}
		found, err := measure(t.Context(), runner.Options{}, r, harness.Troupe, once)
		if errors.Is(err, cgroup.ErrUnavailable) {
			t.Skip(err)
		}
		if err != nil || found.size != r.guess {
			t.Errorf("%s serves %d of %d: %v", r.name(), found.size, r.guess, err)
		}
	}
}

func TestOverload_SparesTheMemberAndAModestClient(t *testing.T) {
	for _, l := range loads() {
		t.Run(l.name, func(t *testing.T) { overload(t, l, 3*killsEtcd[l.name]) })
	}
}

// overload repeats the load's step. Clients that were refused try again in the next one.
func overload(t *testing.T, l load, size int) {
	const aftermath = time.Second
	flood, err := startTrial(t.Context(), harness.Troupe, t.TempDir(), smallMiB)
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	defer func() { must(t, flood.close()) }()
	flood.persists = true
	modest, err := startModest(t.Context(), flood.server.Endpoint())
	must(t, err)
	// In this load every client is as modest, so the member cannot tell them apart. docs/limits.md states that limit.
	modest.mayBeRefused = l.name == "clients"
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	var modestErr error
	running.Go(func() { modestErr = modest.run(ctx) })
	step, err := l.prepare(flood)
	must(t, err)

	go endFlood(flood, size)
	for flood.ctx.Err() == nil {
		step(size)
	}
	time.Sleep(aftermath) // thousands of clients that leave at once are a load too
	stop()
	running.Wait()

	t.Logf("size %d: peak anonymous memory %.0f MiB; the modest client made %d calls, the longest of %v",
		size, flood.peakMiB(), modest.calls, modest.longest.Round(time.Millisecond))
	t.Logf("the modest client repeated %d refused calls", modest.refusals)
	t.Logf("the load had %d errors %.200s", flood.errorCount(), flood.firstError())
	if !flood.server.Running() {
		t.Fatalf("the member was killed; its log ends with:\n%s", flood.server.Log().Ending())
	}
	if modestErr != nil {
		t.Errorf("the modest client: %v", modestErr)
	}
	if offered := int(flood.offered.Load()); offered < size {
		t.Errorf("the run proves too little: only %d of %d clients or calls were started", offered, size)
	}
}

// endFlood stops the load after 20 s. On a slow machine it waits longer, until 5 s after the full size was offered.
func endFlood(flood *trial, size int) {
	const length, atFullSize = 20 * time.Second, 5 * time.Second
	defer flood.stop()
	ctx, cancel := context.WithTimeout(flood.ctx, bulkLimit)
	defer cancel()
	sleep(ctx, length-atFullSize)
	for int(flood.offered.Load()) < size && ctx.Err() == nil {
		sleep(ctx, 100*time.Millisecond)
	}
	sleep(ctx, atFullSize)
}

// modestClient has a lease, and a key that it puts, gets and watches.
type modestClient struct {
	// ctx ends its calls and streams.
	ctx      context.Context
	abort    func()
	kv       pb.KVClient
	lease    int64
	renewals pb.Lease_LeaseKeepAliveClient
	watch    *rpc.WatchStream
	revision int64 // of its last put
	// mayBeRefused makes it repeat a call that gets "too many requests". All attempts share one time limit.
	mayBeRefused bool

	calls, refusals int
	longest         time.Duration
}

const modestKey = "/modest"

func startModest(ctx context.Context, endpoint string) (*modestClient, error) {
	const address, ttl = "127.0.0.3", 10
	conn, err := link{from: address}.connect(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	m := &modestClient{kv: pb.NewKVClient(conn)}
	m.ctx, m.abort = context.WithCancel(ctx)
	return m, within(rpc.CallLimit, m.abort, func() error {
		leases := pb.NewLeaseClient(conn)
		lease, err := leases.LeaseGrant(m.ctx, &pb.LeaseGrantRequest{TTL: ttl})
		if err != nil {
			return err
		}
		m.lease = lease.ID
		if m.renewals, err = leases.LeaseKeepAlive(m.ctx); err != nil {
			return err
		}
		if m.watch, err = rpc.OpenWatchStream(m.ctx, conn); err != nil {
			return err
		}
		_ = m.watch.Create(modestKey, "", 0) // Receive reports the reason of a failure
		_, err = m.watch.Receive()
		return err
	})
}

// run makes its calls up to ten times a second, until the context ends or one fails.
func (m *modestClient) run(ctx context.Context) error {
	begin := time.Now()
	for ; ctx.Err() == nil; sleep(ctx, 100*time.Millisecond) {
		for _, call := range []struct {
			name string
			do   func() error
		}{{"put", m.put}, {"event", m.event}, {"get", m.get}, {"renewal", m.renew}} {
			sent := time.Now()
			err := within(promptLimit, m.abort, func() error { return m.call(call.do) })
			m.calls++
			m.longest = max(m.longest, time.Since(sent))
			if err != nil {
				return fmt.Errorf("%s at %.1f s: %w", call.name, sent.Sub(begin).Seconds(), err)
			}
		}
	}
	return nil
}

func (m *modestClient) call(do func() error) error {
	err := do()
	for m.mayBeRefused && status.Convert(err).Message() == rpctypes.ErrTooManyRequests.Error() && m.ctx.Err() == nil {
		m.refusals++
		sleep(m.ctx, 100*time.Millisecond)
		err = do()
	}
	return err
}

func (m *modestClient) put() error {
	put := &pb.PutRequest{Key: []byte(modestKey), Value: make([]byte, rpc.ValueBytes), Lease: m.lease}
	response, err := m.kv.Put(m.ctx, put)
	m.revision = response.GetHeader().GetRevision()
	return err
}

func (m *modestClient) event() error {
	return rpc.ReceiveAll(m.watch.Receive, 1, m.revision, m.revision)
}

func (m *modestClient) get() error {
	response, err := m.kv.Range(m.ctx, &pb.RangeRequest{Key: []byte(modestKey)})
	if err == nil && (len(response.Kvs) != 1 || response.Kvs[0].ModRevision != m.revision) {
		return fmt.Errorf("the put of revision %d is missing", m.revision)
	}
	return err
}

func (m *modestClient) renew() error { return renew(m.renewals, m.lease) }
