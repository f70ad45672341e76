package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const (
	keyPrefix = "workload/"
	keysEnd   = "workload0"
	markerKey = keyPrefix + "deleted"
	fenceKey  = keyPrefix + "fence"
)

// Workload sends 40 gets, puts, compare-and-swap transactions and deletes per second to each voter, watches each
// voter, and records what it sees. It follows membership changes. A test may write outside "workload/" meanwhile, but
// must compact only through Compact.
type Workload struct {
	cluster *Cluster
	began   time.Time
	base    int64 // the revision before the first operation
	clients map[*Member]*client

	ctx               context.Context
	cancel            context.CancelFunc
	draining          chan struct{} // closed to stop new calls
	callers, watchers sync.WaitGroup

	mu        sync.Mutex
	random    *rand.Rand
	issued    int
	modified  map[string]int64 // the last known mod revision of each key
	watched   int64            // the highest revision that any watcher received
	compacted int64            // the highest revision that Compact asked for
	watchErr  error
	history   history
}

// client is the workload's state for one member. Workload.mu guards the fields from reads on.
type client struct {
	name          string
	api           API
	cancel        context.CancelFunc
	reads, writes int // acknowledged
	log           *watchLog
	closeStream   context.CancelFunc
}

// StartWorkload starts a workload that runs until Check. A cluster runs one at a time.
func (c *Cluster) StartWorkload(t testing.TB, seed uint64) *Workload {
	t.Helper()
	w := &Workload{
		cluster: c, began: time.Now(), clients: map[*Member]*client{}, draining: make(chan struct{}),
		random: rand.New(rand.NewPCG(seed, 0)), modified: map[string]int64{},
		history: history{seen: map[int64]time.Duration{}, final: map[string]map[string]version{}},
	}
	Retry(t, "clear the workload's keys", func(ctx context.Context) error {
		r, err := c.Leader(t).API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte(keysEnd)})
		w.base = r.GetHeader().GetRevision()
		return err
	})
	w.ctx, w.cancel = context.WithCancel(t.Context())
	t.Cleanup(w.stop)
	c.workload = w
	for _, m := range c.Members {
		w.attach(m)
	}
	return w
}

func (w *Workload) attach(m *Member) {
	if w == nil || m.learner || w.clients[m] != nil {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	c := &client{name: m.Name, api: m.API, cancel: cancel}
	w.clients[m] = c
	w.mu.Lock()
	defer w.mu.Unlock()
	w.startWatchLog(c, w.base)
	w.callers.Go(func() { w.issue(ctx, c) })
	w.watchers.Go(func() { w.watch(ctx, c) })
}

func (w *Workload) detach(m *Member) {
	if w != nil && w.clients[m] != nil {
		w.clients[m].cancel()
		delete(w.clients, m)
	}
}

func (w *Workload) stop() {
	w.cancel()
	w.callers.Wait()
	w.watchers.Wait()
	w.cluster.workload = nil
}

// Progress waits until each of the members, by default every live voter, has acknowledged n more writes and a read,
// and its watcher has passed all revisions seen before the call.
func (w *Workload) Progress(t testing.TB, n int, members ...*Member) {
	t.Helper()
	if len(members) == 0 {
		members = w.cluster.Live(t)
	}
	w.mu.Lock()
	before, revision := map[*client]client{}, w.watched
	for _, c := range w.clients {
		before[c] = *c
	}
	w.mu.Unlock()
	w.await(t, members, func(c *client) error {
		writes, reads := c.writes-before[c].writes, c.reads-before[c].reads
		if writes < n || reads == 0 {
			return fmt.Errorf("%d of %d writes and %d reads acknowledged", writes, n, reads)
		}
		return c.watchedThrough(revision + 1)
	})
}

// await waits until the condition, which runs under mu, holds for the client of each member.
func (w *Workload) await(t testing.TB, members []*Member, condition func(*client) error) {
	t.Helper()
	for _, m := range members {
		if w.clients[m] == nil {
			continue
		}
		Retry(t, "workload progress on "+m.String(), func(context.Context) error {
			w.cluster.Live(t) // fails at once if a member has crashed
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.watchErr != nil {
				t.Fatal(w.watchErr)
			}
			return condition(w.clients[m])
		})
	}
}

// Compact compacts up to the last revision that a watcher has received, so the recorded history stays complete.
func (w *Workload) Compact(t testing.TB) {
	t.Helper()
	w.mu.Lock()
	w.compacted = max(w.watched, w.base)
	request := &pb.CompactionRequest{Revision: w.compacted}
	w.mu.Unlock()
	Retry(t, "compact", func(ctx context.Context) error {
		_, err := w.cluster.Leader(t).API.Compact(ctx, request)
		return unless(err, rpctypes.ErrGRPCCompacted)
	})
}

// Check stops the workload. It requires that every live voter still makes progress, the history is linearizable, no
// write was lost or applied twice, all watches were complete and ordered, and HashKV is equal.
func (w *Workload) Check(t testing.TB) {
	t.Helper()
	w.Progress(t, 20)
	close(w.draining)
	w.callers.Wait()
	h, live := &w.history, w.cluster.Live(t)
	// A write that is still undecided either precedes the fence, or was observed by no operation.
	Retry(t, "write the fence", func(ctx context.Context) error {
		r, err := w.cluster.Leader(t).API.Put(ctx, &pb.PutRequest{Key: []byte(fenceKey), Value: []byte("fence")})
		h.end = r.GetHeader().GetRevision()
		return err
	})
	w.await(t, live, func(c *client) error { return c.watchedThrough(h.end) })
	w.stop()
	for _, m := range live {
		h.final[m.Name] = readKeys(t, m, h.end)
	}
	began := time.Now()
	if err := errors.Join(w.watchErr, h.check()); err != nil {
		t.Fatal(err)
	}
	unknown := 0
	for _, op := range h.operations {
		if op.unknown {
			unknown++
		}
	}
	t.Logf("checked %d acknowledged operations, %d unacknowledged writes and %d revisions in %v",
		len(h.operations)-unknown, unknown, len(h.seen), time.Since(began).Round(time.Millisecond))
	w.cluster.Converge(t)
}

func readKeys(t testing.TB, m *Member, revision int64) map[string]version {
	t.Helper()
	keys := map[string]version{}
	Retry(t, "read the keys of "+m.String(), func(ctx context.Context) error {
		r, err := m.API.Range(ctx, &pb.RangeRequest{
			Key: []byte(keyPrefix), RangeEnd: []byte(keysEnd), Revision: revision, Serializable: true,
		})
		for _, kv := range r.GetKvs() {
			keys[string(kv.Key)] = version{string(kv.Value), kv.ModRevision}
		}
		return err
	})
	return keys
}
