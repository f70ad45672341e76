package guard

import (
	"context"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// Renew renews a lease. The caller needs permission to write every key that is attached to the lease.
func (g *Guard) Renew(ctx context.Context, id proto.LeaseID) (ttl int64, err error) {
	err = g.require(ctx, clusterWide, "LeaseKeepAlive", func(p *authactor.Policy, who proto.Identity) error {
		if err := anyUser(p, who); err != nil {
			return err
		}
		return p.CheckLeaseWrite(who, id, g.cfg.Store)
	}, audit.Target{Lease: int64(id)})
	if err != nil {
		return 0, err
	}
	g.cfg.Renewing(ctx, id)
	if g.cfg.CannotDialLeader != nil && g.cfg.CannotDialLeader() && g.cfg.Intake.Redirects(ctx) {
		// This member cannot connect to the leader. Raft still works over the connections that the leader opens, but
		// forwarding a renewal needs a connection from this member. The renewal would hang for the request timeout, which is
		// most of a typical TTL. So fail early, with an error after which clientv3 opens a new keepalive stream at its next
		// endpoint.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, g.cfg.ElectionTimeout/4, rpcerr.ErrTryElsewhere)
		defer cancel()
	}
	return g.cfg.Leases.Renew(ctx, id)
}

// Remaining returns a lease's remaining and granted TTL. Any authenticated user may call it.
func (g *Guard) Remaining(ctx context.Context, id proto.LeaseID) (seconds, granted int64, ok bool, err error) {
	if err := g.require(ctx, clusterWide, "LeaseTimeToLive", anyUser, audit.Target{Lease: int64(id)}); err != nil {
		return 0, 0, false, err
	}
	return g.cfg.Leases.Remaining(ctx, id)
}

// LeaseKeys returns the keys of a lease, if the caller may read all of them. It checks the same list that it returns,
// so a key that is attached during the call cannot escape the check.
func (g *Guard) LeaseKeys(ctx context.Context, id proto.LeaseID) ([][]byte, error) {
	keys := g.cfg.Store.LeaseKeys(id)
	err := g.require(ctx, clusterWide, "LeaseTimeToLive", func(p *authactor.Policy, who proto.Identity) error {
		return p.CheckLeaseRead(who, id, upstream.ListedKeys(func(proto.LeaseID) [][]byte { return keys }))
	}, audit.Target{Lease: int64(id)})
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// ListLeases returns the IDs of all leases. The caller needs permission to read every key of every lease.
func (g *Guard) ListLeases(ctx context.Context) ([]proto.LeaseID, error) {
	if err := g.require(ctx, clusterWide, "LeaseLeases", anyUser, audit.Target{}); err != nil {
		return nil, err
	}
	ids, err := g.cfg.Leases.ByExpiry(ctx)
	if err != nil {
		return nil, err
	}
	err = g.require(ctx, clusterWide, "LeaseLeases", func(p *authactor.Policy, who proto.Identity) error {
		for _, id := range ids {
			if err := p.CheckLeaseRead(who, id, g.cfg.Store); err != nil {
				return err
			}
		}
		return nil
	}, audit.Target{})
	if err != nil {
		return nil, err
	}
	return ids, nil
}
