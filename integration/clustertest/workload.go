package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/harness"
	"troupe/integration/internal/callers"
	"troupe/integration/internal/history"
)

const (
	// WorkloadPrefix begins every key that a workload checks.
	WorkloadPrefix = "workload/"
	keysEnd        = "workload0"
	markerKey      = WorkloadPrefix + "deleted"
	fenceKey       = WorkloadPrefix + "fence"
	// CleanupTimeout is the workload's history.Options.CleanupTimeout. It is longer than the request timeout.
	CleanupTimeout = 9 * time.Second
)

// Workload sends 40 reads, puts, transactions and deletes per second to each voter, watches each voter, and records
// what it sees. It follows membership changes. A test may write outside WorkloadPrefix meanwhile, or inside through
// History, but must compact only through Compact.
type Workload struct {
	// History has the calls, and the times in which each member was ready.
	History *history.Recorder

	cluster *Cluster
	base    int64 // the revision before the first operation
	clients map[*Member]*client
	crowd   *callers.Crowd // nil without AddImpatientCallers

	ctx               context.Context
	cancel            context.CancelFunc
	draining          chan struct{} // closed to stop new calls
	callers, watchers sync.WaitGroup

	mu       sync.Mutex
	random   *rand.Rand
	issued   int
	padding  int              // the most that a value gets
	modified map[string]int64 // the last known mod revision of each key
	watched  int64            // the highest revision that any watcher received
}

// client is the workload's state for one member. Workload.mu guards the fields from reads on.
type client struct {
	api    API
	cancel context.CancelFunc
	// endReady ends the time in which the member counts as ready.
	endReady func()
	// endForeign is set while the member runs etcd, or a release before the last.
	endForeign    func()
	reads, writes int   // acknowledged
	through       int64 // the watch has passed this revision
	closeStream   context.CancelFunc
}

// StartWorkload starts a workload that runs until Check. A cluster runs one at a time.
func (c *Cluster) StartWorkload(t testing.TB, seed uint64) *Workload {
	t.Helper()
	w := &Workload{
		cluster: c, clients: map[*Member]*client{}, draining: make(chan struct{}),
		random: rand.New(rand.NewPCG(seed, 0)), modified: map[string]int64{},
	}
	Retry(t, "clear the workload's keys", func(ctx context.Context) error {
		all := &pb.DeleteRangeRequest{Key: []byte(WorkloadPrefix), RangeEnd: []byte(keysEnd)}
		r, err := c.Leader(t).API.DeleteRange(ctx, all)
		w.base = r.GetHeader().GetRevision()
		return err
	})
	w.History = history.NewRecorder(history.Options{Prefix: WorkloadPrefix, Base: w.base, CleanupTimeout: CleanupTimeout})
	w.ctx, w.cancel = context.WithCancel(t.Context())
	t.Cleanup(w.Stop)
	c.workload = w
	for _, m := range c.Members {
		w.attach(m)
	}
	return w
}

// SetValueBytes makes one value in eight longer, by up to so many bytes.
func (w *Workload) SetValueBytes(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.padding = bytes
}

// AddImpatientCallers adds clients that time out, try again and move between the members, with leases, locks and
// elections. They need a cluster without TLS and authentication. If it has members of this version, they use only
// those, because the locks of the others give fewer guarantees.
func (w *Workload) AddImpatientCallers(seed uint64) {
	w.crowd = callers.Start(w.ctx, w.History, WorkloadPrefix, seed, w.endpoints())
}

func (w *Workload) endpoints() (endpoints []callers.Endpoint) {
	ours := func(m *Member) bool { return w.clients[m] != nil && m.Kind == harness.Troupe }
	noneOurs := !slices.ContainsFunc(w.cluster.Members, ours)
	for _, m := range w.cluster.Members {
		if ours(m) || noneOurs && w.clients[m] != nil {
			endpoints = append(endpoints, callers.Endpoint{Name: m.Name, URL: m.URL, Conn: m.conn})
		}
	}
	return endpoints
}

// attach is called whenever a member has become ready, or a voter.
func (w *Workload) attach(m *Member) {
	if w == nil || m.learner {
		return
	}
	c := w.clients[m]
	if c == nil {
		ctx, cancel := context.WithCancel(w.ctx)
		c = &client{api: m.Recorded(w.History, "steady"), cancel: cancel, endReady: func() {}, through: w.base}
		w.clients[m] = c
		w.noteProgram(m)
		w.callers.Go(func() { w.issue(ctx, c) })
		w.watchers.Go(func() { w.watch(ctx, c) })
		w.crowd.SetEndpoints(w.endpoints())
	}
	if m.serving {
		c.endReady()
		c.endReady = w.History.Assume(history.Ready, m.Name)
	}
}

// leaves is called before a member's process ends, and before the next begins, which may run another program.
func (w *Workload) leaves(m *Member) {
	if w != nil && w.clients[m] != nil {
		w.clients[m].endReady()
		w.noteProgram(m)
		w.crowd.SetEndpoints(w.endpoints())
	}
}

func (w *Workload) noteProgram(m *Member) {
	c := w.clients[m]
	foreign := m.Kind != harness.Troupe && m.Kind != harness.LastRelease
	switch {
	case foreign && c.endForeign == nil:
		c.endForeign = w.History.Assume(history.Foreign, m.Name)
	case !foreign && c.endForeign != nil:
		c.endForeign()
		c.endForeign = nil
	}
}

func (w *Workload) detach(m *Member) {
	if w != nil && w.clients[m] != nil {
		w.leaves(m)
		w.clients[m].cancel()
		delete(w.clients, m)
		w.crowd.SetEndpoints(w.endpoints())
	}
}

// Stop ends the workload without a check, for a test whose cluster cannot go on.
func (w *Workload) Stop() {
	w.cancel()
	w.crowd.Stop()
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
			return condition(w.clients[m])
		})
	}
}

// Compact compacts up to the last revision that a watcher has received, so the recorded history stays complete.
func (w *Workload) Compact(t testing.TB) {
	t.Helper()
	w.mu.Lock()
	request := &pb.CompactionRequest{Revision: max(w.watched, w.base)}
	w.mu.Unlock()
	Retry(t, "compact", func(ctx context.Context) error {
		_, err := w.cluster.Leader(t).Recorded(w.History, "operator").Compact(ctx, request)
		return unless(err, rpctypes.ErrGRPCCompacted)
	})
}

// Check requires that Finish finds every guarantee kept, and that HashKV is equal.
func (w *Workload) Check(t testing.TB) {
	t.Helper()
	if err := w.Finish(t).Err(); err != nil {
		t.Fatal(err)
	}
	w.cluster.Converge(t)
}

// Finish requires that every live voter still makes progress. It then stops the workload, reads all its keys from each
// of them, and returns the checker's verdict.
func (w *Workload) Finish(t testing.TB) history.Result {
	t.Helper()
	w.Progress(t, 20)
	close(w.draining)
	w.crowd.Stop()
	w.callers.Wait()
	live := w.cluster.Live(t)
	// A write that is still undecided either precedes the fence, or was observed by no operation.
	var end int64
	Retry(t, "write the fence", func(ctx context.Context) error {
		r, err := w.cluster.Leader(t).Recorded(w.History, "operator").Put(ctx, &pb.PutRequest{Key: []byte(fenceKey)})
		end = r.GetHeader().GetRevision()
		return err
	})
	w.await(t, live, func(c *client) error { return c.watchedThrough(end) })
	w.Stop()
	for _, m := range live {
		// A learner serves only serializable reads.
		all := &pb.RangeRequest{Key: []byte(WorkloadPrefix), RangeEnd: []byte(keysEnd), Revision: end, Serializable: true}
		Retry(t, "read the keys of "+m.String(), func(ctx context.Context) error {
			_, err := m.Recorded(w.History, "operator").Range(ctx, all)
			return err
		})
	}
	began := time.Now()
	result := w.History.Check()
	t.Logf("checked in %v: %v", time.Since(began).Round(time.Millisecond), result)
	return result
}
