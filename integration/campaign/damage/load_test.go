//go:build long

package damage

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/integration/clustertest"
)

const (
	// The pause between writes grows with their latency, or the load would take all of a slow machine.
	writePause     = 50 * time.Millisecond
	writePauseMax  = 500 * time.Millisecond
	reconnectPause = 200 * time.Millisecond
	// historyKept is how many revisions a compaction leaves.
	historyKept = 30
)

// clients make calls and compare the answers with the model. Their methods return the error of a call that failed,
// which a damaged member is free to cause. An answer that is wrong becomes a finding.
type clients struct {
	*findings
	model *model
	// acknowledged is the highest revision that a write has returned, and compacted the highest compaction that was sent.
	acknowledged, compacted atomic.Int64

	// mu guards pending, which is the planned revision that no member has acknowledged yet, and its count of attempts.
	mu       sync.Mutex
	pending  []*mvccpb.Event
	attempts int
}

// startLoad writes to every member, and watches all keys on each, until stop is called.
func (c *clients) startLoad(ctx context.Context, members []*clustertest.Member) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, m := range members {
		running.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				_ = attempt(ctx, m, c.write) // the next one repeats it
				pause := max(writePause, min(5*time.Since(began), writePauseMax))
				time.Sleep(pause * time.Duration(len(members)))
			}
		})
		running.Go(func() {
			next := c.acknowledged.Load() + 1
			for ctx.Err() == nil {
				next, _ = c.watch(ctx, m, next, math.MaxInt64)
				time.Sleep(reconnectPause)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// write sends the next revision. Several members may get the same one, because only the first copy takes effect.
func (c *clients) write(ctx context.Context, m *clustertest.Member) error {
	c.mu.Lock()
	if c.pending == nil {
		c.pending = c.model.plan()
		c.attempts = 0
	}
	c.attempts++
	events := c.pending
	c.mu.Unlock()

	r, err := m.API.Txn(ctx, transactionOf(events))
	if err != nil {
		return err
	}
	revision := events[0].Kv.ModRevision
	switch {
	case r.Header.Revision < revision-1:
		return c.report(lostWrite, m, fmt.Errorf("the write of revision %d met revision %d", revision, r.Header.Revision))
	case r.Header.Revision < revision, r.Succeeded && r.Header.Revision != revision:
		return c.report(wrongAnswer, m, fmt.Errorf("the write of revision %d got %.300s", revision, r))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if revision > c.acknowledged.Load() {
		c.acknowledged.Store(revision)
		c.pending = nil
		if !r.Succeeded && c.attempts == 1 {
			return c.report(wrongAnswer, m, fmt.Errorf("the only write of revision %d failed its comparisons", revision))
		}
	}
	if !r.Succeeded {
		return nil
	}
	return c.report(wrongAnswer, m, checkPrevious(r, events))
}

// transactionOf compares the old values and asks for them, so that applying it reads from the database.
func transactionOf(events []*mvccpb.Event) *pb.TxnRequest {
	txn := &pb.TxnRequest{Compare: []*pb.Compare{{
		Key: []byte(headKey), Target: pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: events[0].PrevKv.GetModRevision()},
	}}}
	for _, e := range events {
		if e.PrevKv != nil {
			txn.Compare = append(txn.Compare,
				&pb.Compare{Key: e.Kv.Key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: e.PrevKv.Value}})
		}
		op := putOp(&pb.PutRequest{Key: e.Kv.Key, Value: e.Kv.Value, Lease: e.Kv.Lease, PrevKv: true})
		if e.Type == mvccpb.Event_DELETE {
			op.Request = &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: &pb.DeleteRangeRequest{Key: e.Kv.Key, PrevKv: true},
			}
		}
		txn.Success = append(txn.Success, op)
	}
	return txn
}

func putOp(put *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func checkPrevious(r *pb.TxnResponse, events []*mvccpb.Event) error {
	var got, want []*mvccpb.KeyValue
	for _, response := range r.Responses {
		got = append(got, response.GetResponseDeleteRange().GetPrevKvs()...)
		if response.GetResponsePut() != nil {
			got = append(got, response.GetResponsePut().PrevKv)
		}
	}
	for _, e := range events {
		want = append(want, e.PrevKv)
	}
	return difference(got, want)
}

func (c *clients) compact(ctx context.Context, m *clustertest.Member) error {
	revision := c.acknowledged.Load() - historyKept
	if revision <= c.compacted.Load() {
		return nil
	}
	c.compacted.Store(revision)
	_, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: revision, Physical: true})
	return err
}

func defragment(ctx context.Context, m *clustertest.Member) error {
	_, err := m.API.Defragment(ctx, &pb.DefragmentRequest{})
	return err
}
