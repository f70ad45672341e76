//go:build slow

package restarts

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

const (
	workers = 6
	pause   = 10 * time.Millisecond
)

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func endpoints(c *clustertest.Cluster) (urls []string) {
	for _, m := range c.Members {
		urls = append(urls, m.URL)
	}
	return urls
}

func connect(t *testing.T, cfg clientv3.Config) *clientv3.Client {
	t.Helper()
	cfg.Logger = zap.NewNop()
	client, err := clientv3.New(cfg)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// load sends puts, transactions and gets through one client, watches them and keeps a lease alive. Every write has a
// key of its own, so a doubled write shows as version 2.
type load struct {
	history  *history.Recorder
	client   *clientv3.Client
	prefix   string
	stopping atomic.Bool
	running  sync.WaitGroup

	mu        sync.Mutex
	calls     int
	slowest   time.Duration
	failures  map[string]int
	responses map[uint64]int // by member
	watched   int64          // the revision of the last event
	renewals  int
}

func startLoad(t *testing.T, prefix string, cfg clientv3.Config) *load {
	calls := history.NewRecorder(history.Options{Prefix: prefix})
	cfg.DialOptions = append(cfg.DialOptions, calls.DialOptions("client")...)
	l := &load{history: calls, client: connect(t, cfg), prefix: prefix,
		failures: map[string]int{}, responses: map[uint64]int{}}
	needsLeader := clientv3.WithRequireLeader(t.Context())
	lease, err := l.client.Grant(harness.Context(t, clustertest.Timeout), 10)
	must(t, err)
	renewals, err := l.client.KeepAlive(needsLeader, lease.ID)
	must(t, err)
	go func() {
		for range renewals {
			l.record(func() { l.renewals++ })
		}
		l.record(func() { l.failures["keepalive ended"]++ })
	}()
	go l.watch(needsLeader, lease.Revision+1)
	for worker := range workers {
		ctx := []context.Context{t.Context(), needsLeader}[worker%2]
		l.running.Go(func() {
			for i := 0; !l.stopping.Load() && ctx.Err() == nil; i++ {
				l.step(ctx, fmt.Sprint(prefix, worker, "/", i), i%2 == 0)
				time.Sleep(pause)
			}
		})
	}
	return l
}

func (l *load) record(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (l *load) watch(ctx context.Context, from int64) {
	for response := range l.client.Watch(ctx, l.prefix, clientv3.WithPrefix(), clientv3.WithRev(from)) {
		for _, event := range response.Events {
			l.record(func() { l.watched = event.Kv.ModRevision })
		}
	}
	l.record(func() { l.failures["watch ended"]++ })
}

// step writes a key and reads it back.
func (l *load) step(ctx context.Context, key string, txn bool) {
	write := clientv3.OpPut(key, "value")
	if txn {
		write = clientv3.OpTxn(nil, []clientv3.Op{write}, nil)
	}
	if _, ok := l.call(ctx, "write", write); !ok {
		return
	}
	if read, ok := l.call(ctx, "get", clientv3.OpGet(key)); ok {
		l.record(func() { l.responses[read.Get().Header.MemberId]++ })
	}
}

func (l *load) call(ctx context.Context, kind string, op clientv3.Op) (clientv3.OpResponse, bool) {
	ctx, cancel := context.WithTimeout(ctx, clustertest.Timeout)
	defer cancel()
	began := time.Now()
	response, err := l.client.Do(ctx, op)
	l.record(func() {
		l.calls++
		l.slowest = max(l.slowest, time.Since(began))
		if err != nil {
			l.failures[kind+": "+err.Error()]++
		}
	})
	return response, err == nil
}

func (l *load) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, what, func() (err error) {
		l.record(func() {
			if !holds() {
				err = errors.New(l.summary())
			}
		})
		return err
	})
}

// awaitResponses waits until the client uses a member.
func (l *load) awaitResponses(t *testing.T, m *clustertest.Member) {
	t.Helper()
	l.record(func() { l.responses[m.ID] = 0 })
	l.await(t, fmt.Sprint("answers from ", m), func() bool { return l.responses[m.ID] >= 5 })
}

func (l *load) summary() string {
	return fmt.Sprintf("%s %d calls, slowest %v, failures %v", l.prefix, l.calls, l.slowest, l.failures)
}

func (l *load) stop(t *testing.T) {
	l.stopping.Store(true)
	l.running.Wait()
	l.record(func() {
		l.renewals = 0
		t.Log(l.summary())
	})
}

// check requires of a stopped load that nothing failed, and that every write was applied and watched exactly once.
func (l *load) check(t *testing.T) {
	stored, err := l.client.Get(harness.Context(t, clustertest.Timeout), l.prefix, clientv3.WithPrefix())
	must(t, err)
	var last int64
	for _, kv := range stored.Kvs {
		last = max(last, kv.ModRevision)
		// To the history, a write that clientv3 repeats is two calls, which may both be applied.
		if kv.Version != 1 {
			t.Errorf("%s has version %d", kv.Key, kv.Version)
		}
	}
	l.await(t, "all events and another renewal", func() bool {
		return len(l.failures) > 0 || l.watched >= last && l.renewals > 0
	})
	must(t, l.history.Check().Err())
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.failures) > 0 {
		t.Fatal(l.summary())
	}
}
