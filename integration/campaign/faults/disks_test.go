//go:build long

package faults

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

// syncBesideSnapshots lets six syncs fit into the request timeout. A write beside a snapshot waits for so many.
const syncBesideSnapshots = 600 * time.Millisecond

// slowDisk makes each sync outlast the election timeout, so that it takes 1.2 s at the default.
func (r *run) slowDisk(struck group) func() {
	delay := r.election * 6 / 5
	switch {
	case exceptionsUsed.If(etcdOnSlowDisk, r.now.episode.has(etcdMembers)):
		delay = r.election / 10
	case exceptionsUsed.If(syncsShortened, r.shortLog && delay > syncBesideSnapshots):
		delay = syncBesideSnapshots
	}
	restore := slow(delay, struck)
	r.hold(r.election, 2*r.election)
	return restore
}

func (r *run) hangDisk(struck group) func() {
	r.ExemptFromLiveness(struck...)
	return slow(time.Hour, struck)
}

func slow(delay time.Duration, members group) (restore func()) {
	for _, m := range members {
		m.SetSyncDelay(delay)
	}
	return func() { slow(0, members) }
}

// fillDisk writes until the member's WAL has used up the space that it had reserved.
func (r *run) fillDisk(struck group) func() {
	m := struck[0]
	m.SetDiskFull(true)
	r.ExemptFromLiveness(m)
	// The branch is never taken, so the value is in the WAL and not in the database.
	ballast := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: []byte("ballast"), Value: make([]byte, 1<<20)}}}}}
	harness.Eventually(r.t, 3*clustertest.Timeout, "the WAL of "+m.String()+" is full", func() error {
		status, page := m.Page(r.t, "/readyz/space")
		if status != http.StatusOK {
			return nil
		}
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*r.election)
		defer cancel()
		_, err := r.Others(m)[0].API.Txn(ctx, ballast)
		return errors.Join(errors.New(page), err)
	})
	return func() { m.SetDiskFull(false) }
}

// settle requires a stretch of several syncs without an election, in which no request to the members fails.
func (r *run) settle(members group) {
	term := func() (terms []uint64) {
		for _, m := range members {
			terms = append(terms, m.Status(r.t).RaftTerm)
		}
		return terms
	}
	for range settleAttempts {
		r.load.Progress(r.t, 1, members...)
		before, err := term(), r.request(members)
		if slices.Equal(before, term()) {
			if err != nil {
				r.t.Fatalf("a request failed under a stable leader: %v", err)
			}
			return
		}
		exceptionsUsed.If(electionOnBadDisk, err != nil)
	}
	r.t.Fatalf("leadership did not settle in %d attempts", settleAttempts)
}

// request writes and reads through each member, twice.
func (r *run) request(members group) error {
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
