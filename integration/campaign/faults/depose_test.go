//go:build long

package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/integration/clustertest"
)

const (
	// holderSeconds is the least TTL with the default election timeout.
	holderSeconds = 2
	renewalPause  = 20 * time.Millisecond
	// failoverPause is the number of election timeouts that a member leaves between two fast failovers.
	failoverPause  = 10
	deposeAttempts = 5
)

// depose makes the followers replace a leader at once, while it still believes that it leads and is asked to renew a
// lease. If the lease's key goes before the time that it has promised, a lock would have two owners.
func (r *run) depose(struck group) func() {
	m := struck[0]
	for range deposeAttempts {
		before := r.fastFailovers()
		if held := r.deposeWithLease(m); held && r.fastFailovers() >= before+2 {
			return nothing
		}
		// A follower that has taken the fast path alone begins a new pause. Attempts in quick succession could find
		// the two followers in their pauses by turns, for ever.
		time.Sleep(failoverPause * r.election)
	}
	r.t.Fatalf("none of %d attempts took the fast path while the lease lived", deposeAttempts)
	return nil
}

func (r *run) fastFailovers() (sum float64) {
	for _, m := range r.Members {
		sum += m.Metric(r.t, "troupe_raft_fast_failovers_total")
	}
	return sum
}

// deposeWithLease reports whether the leader renewed the lease just before the fault. A slow machine may end it sooner.
func (r *run) deposeWithLease(m *clustertest.Member) (held bool) {
	api := m.Recorded(r.load.History, "holder")
	var id int64
	clustertest.Retry(r.t, "put a key on a lease", func(ctx context.Context) error {
		lease, errGrant := api.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: holderSeconds})
		id = lease.GetID()
		_, errPut := api.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, clustertest.WorkloadPrefix, "held/", id), Lease: id})
		return errors.Join(errGrant, errPut)
	})
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	go func() {
		for actors.Pause(ctx, renewalPause) == nil {
			renew(ctx, api, id)
		}
	}()
	// A leader checks its quorum once per election timeout, counted from its election. A fault early in that period
	// leaves it in office the longest.
	r.MoveLeader(r.t, m)
	r.load.Progress(r.t, 1, m)
	held = renew(ctx, api, id) > 0
	r.Refuse(m)
	r.awaitExpiry(id)
	r.Heal()
	return held
}
