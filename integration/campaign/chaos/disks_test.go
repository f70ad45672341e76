//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// settleAttempts is how many elections a disk fault may overlap. One can be its own; a busy machine adds others.
const settleAttempts = 4

// slowSync outlasts the election timeout.
func slowSync() time.Duration { return *election * 6 / 5 }

// slow delays the members' syncs until the result is called.
func slow(delay time.Duration, members ...*clustertest.Member) (restore func()) {
	for _, m := range members {
		m.SetSyncDelay(delay)
	}
	return func() { slow(0, members...) }
}

func (r *run) slowAll() {
	defer slow(slowSync(), r.Members...)()
	r.settle(r.Members)
}

func (r *run) slowFollower() {
	defer slow(slowSync(), r.followers()[0])()
	r.settle(r.Members)
}

func (r *run) hangLeader() {
	old := r.Leader(r.t)
	defer slow(time.Hour, old)()
	clustertest.LeaderAmong(r.t, r.Others(old)...)
	r.settle(r.Others(old))
}

func (r *run) fillOne() {
	full := r.anyMember()
	defer r.fill(full)()
	clustertest.LeaderAmong(r.t, r.Others(full)...)
	r.settle(r.Others(full))
}

func (r *run) slowAllAndKill() {
	old, restore := r.Leader(r.t), slow(slowSync(), r.Members...)
	r.hold(*election, 2**election)
	old.Kill(r.t)
	r.Leader(r.t)
	r.settle(r.Others(old))
	restore()
	old.Start(r.t)
}

func (r *run) fillOneSlowOthers() {
	full := r.followers()[0]
	defer r.fill(full)()
	clustertest.LeaderAmong(r.t, r.Others(full)...)
	defer slow(slowSync(), r.Others(full)...)()
	r.settle(r.Others(full))
}

// fill writes until the member's WAL has used up the space that it had reserved, and returns what frees its disk.
func (r *run) fill(m *clustertest.Member) (free func()) {
	m.SetDiskFull(true)
	// The branch is never taken, so the value is in the WAL and not in the database.
	ballast := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: []byte("ballast"), Value: make([]byte, 1<<20)}}}}}
	harness.Eventually(r.t, 3*clustertest.Timeout, "the WAL of "+m.String()+" is full", func() error {
		status, page := m.Page(r.t, "/readyz/space")
		if status != http.StatusOK {
			return nil
		}
		ctx, cancel := context.WithTimeout(r.t.Context(), 5**election)
		defer cancel()
		_, err := r.Others(m)[0].API.Txn(ctx, ballast)
		return errors.Join(errors.New(page), err)
	})
	return func() { m.SetDiskFull(false) }
}

// settle requires a stretch of several syncs without an election, in which no request to the members fails.
func (r *run) settle(members []*clustertest.Member) {
	term := func() (terms []uint64) {
		for _, m := range members {
			terms = append(terms, m.Status(r.t).RaftTerm)
		}
		return terms
	}
	for range settleAttempts {
		r.Leader(r.t)
		before, err := term(), r.request(members)
		if slices.Equal(before, term()) {
			if err != nil {
				r.t.Fatalf("a request failed under a stable leader: %v", err)
			}
			return
		}
	}
	r.t.Fatalf("leadership did not settle in %d attempts", settleAttempts)
}

// request writes and reads through each member, twice.
func (r *run) request(members []*clustertest.Member) error {
	ctx, errs := harness.Context(r.t, clustertest.Timeout), make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() {
			for range 2 {
				_, put := m.API.Put(ctx, &pb.PutRequest{Key: []byte("settle")})
				_, get := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("settle")})
				if err := errors.Join(put, get); err != nil {
					errs[i] = fmt.Errorf("%s: %w", m, err)
					return
				}
			}
		})
	}
	calls.Wait()
	return errors.Join(errs...)
}
