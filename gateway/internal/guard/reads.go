package guard

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway/internal/intake"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/storeactor"
)

// read calls run if permit returns nil. If the policy changes during the read, permit is called again. Otherwise a user
// could see data that was written after the user's permission was revoked. kind is a function because classifying a
// read may count keys, which must not happen before the permission check.
func (g *Guard) read(ctx context.Context, kind func() intake.ReadKind, permit func() error,
	run func() (*proto.Result, error)) (*proto.Result, error) {
	before := g.policy()
	if err := permit(); err != nil {
		return nil, err
	}
	result, err := g.cfg.Intake.Read(ctx, kind(), run)
	if err == nil && g.policy() != before {
		if err := permit(); err != nil {
			upstream.Release(result)
			return nil, err
		}
	}
	return result, err
}

func chunkRead() intake.ReadKind  { return intake.ChunkRead }
func exemptRead() intake.ReadKind { return intake.ExemptRead }

func (g *Guard) permitRange(ctx context.Context, r *pb.RangeRequest) error {
	return g.require(ctx, local, "Range", func(p *authactor.Policy, who proto.Identity) error {
		return p.CheckRead(who, r.Key, r.RangeEnd)
	}, audit.Target{Key: r.Key, RangeEnd: r.RangeEnd})
}

// Range reads a range.
func (g *Guard) Range(ctx context.Context, r *pb.RangeRequest) (*proto.Result, error) {
	kind := func() intake.ReadKind { return g.cfg.Intake.KindOfRange(r) }
	return g.read(ctx, kind, func() error { return g.permitRange(ctx, r) },
		func() (*proto.Result, error) { return g.cfg.Store.Range(ctx, r) })
}

// RangeChunk reads the next chunk of a range.
func (g *Guard) RangeChunk(ctx context.Context, r *pb.RangeRequest, from []byte, limit int64) (
	storeactor.RangeChunk, error) {
	var chunk storeactor.RangeChunk
	permit := func() error { return g.permitRange(ctx, r) }
	kind := chunkRead
	if r.SortTarget != pb.RangeRequest_KEY { // with this sort order, one chunk may scan the whole range
		kind = func() intake.ReadKind { return g.cfg.Intake.KindOfRange(r) }
	}
	_, err := g.read(ctx, kind, permit, func() (_ *proto.Result, err error) {
		chunk, err = g.cfg.Store.RangeChunk(ctx, r, from, limit)
		return chunk.Result, err
	})
	if err != nil {
		return storeactor.RangeChunk{}, err
	}
	return chunk, nil
}

// CountFrom counts the keys of the range r from the key from onwards, at the revision of a chunk that was read earlier.
func (g *Guard) CountFrom(ctx context.Context, r *pb.RangeRequest, from []byte) (int64, error) {
	if err := g.permitRange(ctx, r); err != nil {
		return 0, err
	}
	return g.cfg.Store.CountFrom(r, from)
}

// ReadTxn runs a read-only transaction.
func (g *Guard) ReadTxn(ctx context.Context, r *pb.TxnRequest) (*proto.Result, error) {
	kind := func() intake.ReadKind { return g.cfg.Intake.KindOfTxn(r) }
	return g.read(ctx, kind, func() error {
		who, err := g.check(ctx, local, func(p *authactor.Policy, who proto.Identity) error {
			return p.CheckTxn(who, r, g.cfg.Store)
		})
		if err != nil {
			g.auditDenial(ctx, who, "Txn", err, txnTargets(nil, r)...)
		}
		return err
	}, func() (*proto.Result, error) { return g.cfg.Store.Txn(ctx, r) })
}

// ReadLease calls run, which reads a lease's keys, once the read has had its turn in one of the queues of package fair.
// The number of keys determines the queue, and the metrics show which queue was used. So the permission is checked
// first, or the metrics would reveal something about another user's lease.
func (g *Guard) ReadLease(ctx context.Context, id proto.LeaseID, run func() (*proto.Result, error)) (
	*proto.Result, error) {
	err := g.require(ctx, clusterWide, "LeaseTimeToLive", func(p *authactor.Policy, who proto.Identity) error {
		return p.CheckLeaseRead(who, id, g.cfg.Store)
	}, audit.Target{Lease: int64(id)})
	if err != nil {
		return nil, err
	}
	return g.cfg.Intake.Read(ctx, g.cfg.Intake.KindOfLease(id), run)
}

// State returns members, alarms and sizes, which every user may see.
func (g *Guard) State(ctx context.Context, operation string) (upstream.State, error) {
	if err := g.require(ctx, local, operation, anyUser, audit.Target{}); err != nil {
		return upstream.State{}, err
	}
	return g.cfg.Store.State(), nil
}

// HashKV hashes the key history up to a revision. The caller needs the root role.
func (g *Guard) HashKV(ctx context.Context, revision proto.Revision) (upstream.HashKV, error) {
	if err := g.require(ctx, local, "HashKV", rootOnly, audit.Target{}); err != nil {
		return upstream.HashKV{}, err
	}
	return g.cfg.Store.HashKV(ctx, revision)
}

// Housekeeping returns the store's maintenance interface, which gives access to the whole database. The caller needs
// the root role, and the access is written to the audit log.
func (g *Guard) Housekeeping(ctx context.Context, operation string) (upstream.Housekeeping, error) {
	return g.housekeeping(ctx, operation, rootOnly)
}

func (g *Guard) housekeeping(ctx context.Context, operation string, permitted rule) (upstream.Housekeeping, error) {
	who, err := g.check(ctx, local, permitted)
	if err != nil {
		g.auditDenial(ctx, who, operation, err)
		return nil, err
	}
	g.audit(ctx, audit.Record{Kind: audit.Maintenance, User: who.User, Operation: operation}, nil)
	return g.cfg.Store, nil
}

// ReadAuth serves a read-only request about users and roles from this member's current policy. It proposes no raft
// entry, so anonymous calls of AuthStatus cannot grow the WAL.
func (g *Guard) ReadAuth(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	return g.read(ctx, exemptRead, func() error {
		_, err := g.permitEntry(ctx, r)
		return err
	}, func() (*proto.Result, error) {
		state := g.cfg.Store.State()
		outcome, err := g.cfg.Auth.Policy().Apply(state.Applied, r)
		return &proto.Result{Revision: state.Revision, Body: proto.Body{Pieces: [][]byte{outcome.Response}}}, err
	})
}

// ValuesReturned calls Intake.ValuesReturned if the write is permitted. The permission is checked first because the
// result determines a memory reservation, whose size shows in the metrics.
func (g *Guard) ValuesReturned(ctx context.Context, r *pb.InternalRaftRequest) (int64, error) {
	if !intake.MayReturnValues(r) {
		return 0, nil // spares most writes a second permission check
	}
	if _, err := g.permitEntry(ctx, r); err != nil {
		return 0, redirectIfUnchecked(ctx, err)
	}
	return g.cfg.Intake.ValuesReturned(r), nil
}
