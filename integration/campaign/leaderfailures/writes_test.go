//go:build long

package leaderfailures

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/clustertest"
	"troupe/proto"
)

const (
	writeInterval = 25 * time.Millisecond
	// callTimeout is longer than the request timeout, which etcd does not apply to every call.
	callTimeout = 10 * time.Second
	// counterKey is put again and again, so its version counts. Every key under oncePrefix is written by one request.
	counterKey, oncePrefix, onceEnd = "counter", "once/", "once0"
	// holderLease holds the locks and the elections, and outlasts every run.
	holderLease, leaseSeconds = 1, 24 * 3600
)

var errWrongAnswer = errors.New("the write met its own effect")

// tally is what the writes came to.
type tally struct {
	acknowledged int
	// failures are counted by their text.
	failures map[string]int
	longest  time.Duration
}

func (t *tally) failed() (sum int) {
	for _, n := range t.failures {
		sum += n
	}
	return sum
}

func (t *tally) String() string {
	return fmt.Sprintf("%d writes acknowledged, the longest in %v; %d failed: %v", t.acknowledged,
		t.longest.Round(time.Millisecond), t.failed(), t.failures)
}

// target is a member's API.
type target struct {
	clustertest.API
	conn *grpc.ClientConn
}

// writer sends every kind of write, without waiting for the one before.
type writer struct {
	ctx    context.Context
	issued int64

	mu sync.Mutex
	tally
	// counted and uncertain are the puts of the counter that were acknowledged, and that failed.
	counted, uncertain int64
	// written are the keys under oncePrefix whose write was acknowledged.
	written map[string]bool
	wrong   error
}

func newWriter(t *testing.T, c *clustertest.Cluster) *writer {
	w := &writer{ctx: t.Context(), issued: holderLease,
		tally: tally{failures: map[string]int{}}, written: map[string]bool{}}
	if _, err := c.Leader(t).API.LeaseGrant(w.ctx, &pb.LeaseGrantRequest{ID: holderLease, TTL: leaseSeconds}); err != nil {
		t.Fatal(err)
	}
	return w
}

// start writes to the members in turn. stop waits for the answers.
func (w *writer) start(t *testing.T, members []*clustertest.Member) (stop func()) {
	kinds := []func(context.Context, target, int64) error{
		w.count, w.putOnce, w.guardedWrite, w.count, w.guardedWrite, w.deleteAndPut, grantAndRevoke, addRole, lock,
		w.count, campaign,
	}
	var targets []target
	for _, m := range members {
		conn, err := m.Dial() // anew, because an older connection may wait long before it redials a restarted member
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		targets = append(targets, target{m.API, conn})
	}
	running, end := context.WithCancel(w.ctx)
	var calls sync.WaitGroup
	calls.Go(func() {
		for ticks := time.Tick(writeInterval); running.Err() == nil; <-ticks {
			w.issued++
			n := w.issued
			calls.Go(func() { w.call(kinds[int(n)%len(kinds)], targets[int(n)%len(targets)], n) })
		}
	})
	return func() {
		end()
		calls.Wait()
	}
}

func (w *writer) call(write func(context.Context, target, int64) error, to target, n int64) {
	ctx, cancel := context.WithTimeout(w.ctx, callTimeout)
	defer cancel()
	began := time.Now()
	err := write(ctx, to, n)
	took := time.Since(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case errors.Is(err, errWrongAnswer):
		w.wrong = err
	case err != nil:
		w.failures[err.Error()]++
	default:
		w.acknowledged++
		w.longest = max(w.longest, took)
	}
}

func (w *writer) count(ctx context.Context, to target, _ int64) error {
	_, err := to.Put(ctx, &pb.PutRequest{Key: []byte(counterKey)})
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.counted++
	} else {
		w.uncertain++
	}
	return err
}

func onceKey(n int64) []byte { return fmt.Append(nil, oncePrefix, n) }

// expect notes the effect of a write, if it was acknowledged.
func (w *writer) expect(n int64, err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.written[string(onceKey(n))] = true
	}
	return err
}

func (w *writer) putOnce(ctx context.Context, to target, n int64) error {
	_, err := to.Put(ctx, &pb.PutRequest{Key: onceKey(n)})
	return w.expect(n, err)
}

// guardedWrite creates a key. A second application would take the other branch, and raise the key's version.
func (w *writer) guardedWrite(ctx context.Context, to target, n int64) error {
	put := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: onceKey(n)}}}}
	r, err := to.Txn(ctx, &pb.TxnRequest{Success: put, Failure: put, Compare: []*pb.Compare{
		{Key: onceKey(n), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}}}})
	if err == nil && !r.Succeeded {
		return fmt.Errorf("%w: transaction %d", errWrongAnswer, n)
	}
	return w.expect(n, err)
}

// deleteAndPut begins with a deletion. If that were applied again later, it would remove the put's key.
func (w *writer) deleteAndPut(ctx context.Context, to target, n int64) error {
	if _, err := to.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: onceKey(n)}); err != nil {
		return err
	}
	return w.putOnce(ctx, to, n)
}

func grantAndRevoke(ctx context.Context, to target, n int64) error {
	if _, err := to.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: n, TTL: leaseSeconds}); err != nil {
		return err
	}
	_, err := to.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: n})
	return err
}

func addRole(ctx context.Context, to target, n int64) error {
	_, err := to.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: fmt.Sprint("role", n)})
	return err
}

func lock(ctx context.Context, to target, n int64) error {
	request := &proto.LockRequest{Name: onceKey(n), Lease: holderLease}
	return to.conn.Invoke(ctx, "/v3lockpb.Lock/Lock", request, new(proto.LockResponse))
}

func campaign(ctx context.Context, to target, n int64) error {
	request := &proto.CampaignRequest{Name: onceKey(n), Lease: holderLease}
	return to.conn.Invoke(ctx, "/v3electionpb.Election/Campaign", request, new(proto.CampaignResponse))
}

// check requires that each acknowledged write was applied once, and each failed one at most once.
func (w *writer) check(t *testing.T, m *clustertest.Member) {
	var keys, counter *pb.RangeResponse
	clustertest.Retry(t, "read the written keys", func(ctx context.Context) (err error) {
		if keys, err = m.API.Range(ctx, &pb.RangeRequest{Key: []byte(oncePrefix), RangeEnd: []byte(onceEnd)}); err == nil {
			counter, err = m.API.Range(ctx, &pb.RangeRequest{Key: []byte(counterKey)})
		}
		return err
	})
	if w.wrong != nil {
		t.Error(w.wrong)
	}
	for _, kv := range keys.Kvs {
		if kv.Version != 1 {
			t.Errorf("%s was written %d times", kv.Key, kv.Version)
		}
		delete(w.written, string(kv.Key))
	}
	if len(w.written) > 0 {
		t.Errorf("acknowledged keys are missing: %v", w.written)
	}
	if len(counter.Kvs) == 0 || counter.Kvs[0].Version < w.counted || counter.Kvs[0].Version > w.counted+w.uncertain {
		t.Errorf("after %d acknowledged and %d failed puts the counter is %v", w.counted, w.uncertain, counter.Kvs)
	}
}
