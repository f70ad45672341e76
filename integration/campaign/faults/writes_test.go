//go:build long

package faults

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/clustertest"
	"troupe/integration/internal/history"
	"troupe/proto"
)

const (
	writeInterval = 25 * time.Millisecond
	// warmUp fills the pipeline before a failure.
	warmUp = 300 * time.Millisecond
	// callTimeout is longer than the request timeout, which etcd does not apply to every call.
	callTimeout = 10 * time.Second
	// counterKey is put again and again. Every key under oncePrefix is written by one request.
	counterKey, oncePrefix = clustertest.WorkloadPrefix + "counter", clustertest.WorkloadPrefix + "once/"
	// leaseSeconds outlasts every run.
	leaseSeconds = 24 * 3600
)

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
	conn grpc.ClientConnInterface
	// holder is the lease of the locks and the elections.
	holder int64
}

// sender sends every kind of write, without waiting for the one before. The history judges their effects.
type sender struct {
	issued int64

	mu sync.Mutex
	tally
}

// writeAndWait sends writes to members that keep their quorum. stop waits for the answers.
func (r *run) writeAndWait(members group) (stop func()) {
	calls, holder := r.load.History, r.grant(leaseSeconds*time.Second)
	var targets []target
	var ends []func()
	for _, m := range members {
		conn, err := m.Dial() // anew, because an older connection may wait long before it redials a restarted member
		must(r.t, err)
		r.t.Cleanup(func() { _ = conn.Close() })
		targets = append(targets, target{m.Recorded(calls, "sender"), calls.Conn("sender", m.Name, conn), holder})
		if r.programs[0] == r.programs[1] {
			ends = append(ends, calls.Assume(history.Quorate, m.Name))
		}
	}
	wait := r.writes.start(r.t.Context(), targets)
	time.Sleep(warmUp)
	return func() {
		wait()
		for _, end := range ends {
			end()
		}
	}
}

// start writes to the targets in turn.
func (w *sender) start(ctx context.Context, targets []target) (stop func()) {
	kinds := []func(context.Context, target, int64) error{
		countUp, putOnce, guardedWrite, countUp, guardedWrite, deleteAndPut, grantAndRevoke, addRole, lock,
		countUp, campaign,
	}
	running, end := context.WithCancel(ctx)
	var calls sync.WaitGroup
	calls.Go(func() {
		for ticks := time.Tick(writeInterval); running.Err() == nil; <-ticks {
			w.issued++
			n := w.issued
			calls.Go(func() { w.call(ctx, kinds[int(n)%len(kinds)], targets[int(n)%len(targets)], n) })
		}
	})
	return func() {
		end()
		calls.Wait()
	}
}

func (w *sender) call(ctx context.Context, write func(context.Context, target, int64) error, to target, n int64) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began := time.Now()
	err := write(ctx, to, n)
	took := time.Since(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failures[err.Error()]++
		return
	}
	w.acknowledged++
	w.longest = max(w.longest, took)
}

func countUp(ctx context.Context, to target, _ int64) error {
	_, err := to.Put(ctx, &pb.PutRequest{Key: []byte(counterKey)})
	return err
}

func onceKey(n int64) []byte { return fmt.Append(nil, oncePrefix, n) }

func putOnce(ctx context.Context, to target, n int64) error {
	_, err := to.Put(ctx, &pb.PutRequest{Key: onceKey(n)})
	return err
}

// guardedWrite creates a key. A second application would take the other branch, and raise the key's version.
func guardedWrite(ctx context.Context, to target, n int64) error {
	put := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: onceKey(n)}}}}
	_, err := to.Txn(ctx, &pb.TxnRequest{Success: put, Failure: put, Compare: []*pb.Compare{
		{Key: onceKey(n), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}}}})
	return err
}

// deleteAndPut begins with a deletion. If that were applied again later, it would remove the put's key.
func deleteAndPut(ctx context.Context, to target, n int64) error {
	if _, err := to.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: onceKey(n)}); err != nil {
		return err
	}
	return putOnce(ctx, to, n)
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
	request := &proto.LockRequest{Name: onceKey(n), Lease: to.holder}
	return to.conn.Invoke(ctx, "/v3lockpb.Lock/Lock", request, new(proto.LockResponse))
}

func campaign(ctx context.Context, to target, n int64) error {
	request := &proto.CampaignRequest{Name: onceKey(n), Lease: to.holder}
	return to.conn.Invoke(ctx, "/v3electionpb.Election/Campaign", request, new(proto.CampaignResponse))
}
