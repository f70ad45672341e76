//go:build long

package faults

import (
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

// keptTTL is a common TTL of sessions. No fault leaves a stable leader out of reach for that long.
const keptTTL = 10 * time.Second

func (r *run) grant(ttl time.Duration) (id int64) {
	clustertest.Retry(r.t, "grant a lease", func(ctx context.Context) error {
		lease, err := r.Leader(r.t).API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(ttl.Seconds())})
		id = lease.GetID()
		return err
	})
	return id
}

func (r *run) remaining(id int64) (seconds int64) {
	clustertest.Retry(r.t, "look a lease up", func(ctx context.Context) error {
		lease, err := r.Leader(r.t).API.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})
		seconds = lease.GetTTL()
		return err
	})
	return seconds
}

func (r *run) awaitExpiry(id int64) {
	clustertest.Retry(r.t, "an abandoned lease expires", func(context.Context) error {
		if r.remaining(id) >= 0 {
			return errors.New("it lives")
		}
		return nil
	})
}

func (r *run) revokeAll() {
	clustertest.Retry(r.t, "revoke all leases", func(ctx context.Context) error {
		api := r.Leader(r.t).API
		all, err := api.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		for _, lease := range all.GetLeases() {
			_, failure := api.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.ID})
			err = errors.Join(err, failure)
		}
		return err
	})
}

// keepLease grants a lease and renews it through every member, until the result checks that it lives.
func (r *run) keepLease() (check func()) {
	id := r.grant(keptTTL)
	ctx, cancel := context.WithCancel(r.t.Context())
	var renewers sync.WaitGroup
	r.t.Cleanup(renewers.Wait)
	for _, m := range r.Members {
		renewers.Go(func() {
			for ticks := time.Tick(keptTTL / 10); ; {
				select {
				case <-ticks:
					renew(ctx, m.API, id)
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return func() {
		defer cancel()
		if r.remaining(id) < 0 {
			r.t.Fatal("a lease that was renewed through every member has ended")
		}
	}
}

// renew makes one attempt. Members under a fault fail it; whether the lease lives shows that enough succeeded.
func renew(ctx context.Context, api clustertest.API, id int64) (seconds int64) {
	ctx, cancel := context.WithTimeout(ctx, keptTTL/3)
	defer cancel()
	if stream, err := api.LeaseKeepAlive(ctx); err == nil && stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) == nil {
		response, _ := stream.Recv()
		return response.GetTTL()
	}
	return 0
}
