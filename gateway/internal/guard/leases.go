package guard

import (
	"context"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// Renew needs permission to write every key of the lease.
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
		// Raft works over the leader's own connections, but a renewal needs one of ours. It would hang for the request
		// timeout, which is most of a usual lease. clientv3 opens another stream after this error, at its next endpoint.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, g.cfg.ElectionTimeout/4, rpcerr.ErrTryElsewhere)
		defer cancel()
	}
	return g.cfg.Leases.Renew(ctx, id)
}

// Remaining returns a lease's remaining and granted time to any user.
func (g *Guard) Remaining(ctx context.Context, id proto.LeaseID) (seconds, granted int64, ok bool, err error) {
	if err := g.require(ctx, clusterWide, "LeaseTimeToLive", anyUser, audit.Target{Lease: int64(id)}); err != nil {
		return 0, 0, false, err
	}
	return g.cfg.Leases.Remaining(ctx, id)
}

// LeaseKeys checks the very list that it returns, so a key attached meanwhile cannot slip through.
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

// ListLeases needs permission to read every key of every lease.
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
