package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/runner"
)

const (
	// writeLimit is how long a write may wait to be sent, and then for its response.
	writeLimit = 10 * time.Second
	// writeWindow bounds the requests in flight to the writes of that much time.
	writeWindow = 250 * time.Millisecond
	// writeTick is the resolution of the schedule. A timer for each write would cost the servers' cores too much.
	writeTick = 2 * time.Millisecond
)

var errNotSent = fmt.Errorf("not sent within %v", writeLimit)

// recorder collects durations from many goroutines.
type recorder struct {
	mu  sync.Mutex
	all []time.Duration
}

func (r *recorder) add(d ...time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, d...)
}

// since returns the durations that were added after the first n.
func (r *recorder) since(n int) meter.Latencies {
	r.mu.Lock()
	l := slices.Clone(r.all[n:])
	r.mu.Unlock()
	slices.Sort(l)
	return l
}

// traffic is the writes, watches and reads of all API servers. Writes and reads fall due by the clock, whatever the
// servers do, and their latency and the events' lag count from then.
type traffic struct {
	apiServers int
	// previousValues makes the watches ask for them.
	previousValues bool
	// saturating is for more writes than the member can take. Most then wait ever longer in the generator, which says
	// nothing about the member. So a write counts from when it is sent, and those that still wait at the end are left out.
	saturating bool
	begin      time.Time
	// ended is closed once end is set. No write or read is due after end.
	ended   chan struct{}
	end     time.Time
	cancel  context.CancelFunc
	writers sync.WaitGroup
	feeds   []*feed
	watches *watches
	// revision is the highest that a write has returned.
	revision *atomic.Int64

	writes, lags  recorder
	reads         readLog
	written, lost atomic.Int64
	failed        atomic.Int64
	firstFailure  atomic.Pointer[error]
	watchFailure  atomic.Pointer[error]
	watchesEnded  atomic.Int64
}

// startTraffic spreads the API servers over the members. Each has its own connections for each resource.
func (k *kubeRun) startTraffic(members runner.Cluster) (*traffic, error) {
	for _, s := range members {
		member := *k.Trial
		member.Server = s
		if err := awaitServing(&member); err != nil {
			return nil, err
		}
	}
	if err := k.listWatched(k.Ctx, members); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(k.Ctx)
	f := &traffic{
		apiServers: k.size.apiServers, previousValues: k.previousValues, saturating: k.saturating,
		cancel: cancel, ended: make(chan struct{}), revision: &k.revision,
	}
	for _, r := range k.resources {
		one := newFeed(f, r, k.size.apiServers)
		f.feeds = append(f.feeds, one)
		if err := one.connect(ctx, members, k.size.apiServers); err != nil {
			f.close()
			return nil, err
		}
	}
	var err error
	if f.watches, err = f.startWatches(ctx, members, 0); err != nil {
		f.close()
		return nil, err
	}
	f.begin = time.Now()
	for _, one := range f.feeds {
		f.writers.Go(func() { one.run(ctx) })
	}
	return f, nil
}

// endsBefore reports whether the traffic has ended before a write or a read is due.
func (f *traffic) endsBefore(due time.Time) bool {
	select {
	case <-f.ended:
		return due.After(f.end)
	default:
		return false
	}
}

func (f *traffic) succeed(revision int64) {
	for seen := f.revision.Load(); seen < revision && !f.revision.CompareAndSwap(seen, revision); {
		seen = f.revision.Load()
	}
	f.written.Add(1)
}

func (f *traffic) fail(err error) {
	f.failed.Add(1)
	f.firstFailure.CompareAndSwap(nil, &err)
}

// finish waits for the writes and reads that are due, and for the events. Those that take writeLimit longer are lost.
func (f *traffic) finish(t *runner.Trial) {
	defer f.close()
	f.end = time.Now()
	close(f.ended)
	f.writers.Wait()
	f.watches.readers.Wait()
	for deadline := time.Now().Add(writeLimit); f.missingEvents() > 0 && time.Now().Before(deadline); {
		if t.Sleep(meter.SampleInterval) != nil {
			return
		}
	}
	f.lost.Store(f.missingEvents())
	f.lags.add(slices.Repeat([]time.Duration{writeLimit}, int(f.lost.Load()))...)
	if err := f.firstFailure.Load(); err != nil {
		t.Note("%d writes failed, the first: %v", f.failed.Load(), *err)
	}
	if err := f.watchFailure.Load(); err != nil {
		t.Note("a watch ended early: %v", *err)
	}
}

func (f *traffic) missingEvents() (missing int64) {
	for _, one := range f.feeds {
		for _, w := range f.watches.all {
			if w.resource == one.resource {
				missing += max(one.written.Load()-w.received.Load(), 0)
			}
		}
	}
	return missing
}

func (f *traffic) close() {
	f.cancel()
	f.writers.Wait()
	if f.watches != nil {
		f.watches.close()
	}
	for _, one := range f.feeds {
		for _, conn := range one.conns {
			conn.Close()
		}
	}
}

// awaitCurrent makes a linearizable read. It tries again for recoveryLimit, since a member may be far behind.
func awaitCurrent(ctx context.Context, conn *grpc.ClientConn) error {
	return retry(ctx, recoveryLimit, func(ctx context.Context) error {
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("revision")})
		return err
	})
}

// retry calls attempt until it succeeds, for at most limit.
func retry(ctx context.Context, limit time.Duration, attempt func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		if last = attempt(ctx); last == nil {
			return nil
		}
		time.Sleep(pollInterval)
	}
	return fmt.Errorf("gave up after at most %v: %w", limit, cmp.Or(last, context.Cause(ctx)))
}
