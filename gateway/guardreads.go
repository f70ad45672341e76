package gateway

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/proto"
	"troupe/storeactor"
)

// read runs a read if it is permitted. If the policy changes meanwhile it is checked again, so that nobody sees what
// was written after their permission ended.
func (g *guard) read(permit func() error, run func() (*proto.Result, error)) (*proto.Result, error) {
	before := g.policy()
	if err := permit(); err != nil {
		return nil, err
	}
	result, err := run()
	if err == nil && g.policy() != before {
		if err := permit(); err != nil {
			release(result)
			return nil, err
		}
	}
	return result, err
}

func (g *guard) permitRange(ctx context.Context, r *pb.RangeRequest) error {
	return g.require(ctx, "Range", func(p *authactor.Policy, who proto.Identity) error {
		return p.CheckRead(who, r.Key, r.RangeEnd)
	}, audit.Target{Key: r.Key, RangeEnd: r.RangeEnd})
}

func (g *guard) rangeKeys(ctx context.Context, r *pb.RangeRequest) (*proto.Result, error) {
	return g.read(func() error { return g.permitRange(ctx, r) },
		func() (*proto.Result, error) { return g.cfg.Store.Range(ctx, r) })
}

func (g *guard) rangeChunk(ctx context.Context, r *pb.RangeRequest, from []byte, limit int64) (
	storeactor.RangeChunk, error) {
	var chunk storeactor.RangeChunk
	_, err := g.read(func() error { return g.permitRange(ctx, r) }, func() (_ *proto.Result, err error) {
		chunk, err = g.cfg.Store.RangeChunk(ctx, r, from, limit)
		return chunk.Result, err
	})
	if err != nil {
		return storeactor.RangeChunk{}, err
	}
	return chunk, nil
}

// countFrom counts the rest of a range, at the revision of a chunk that was read before.
func (g *guard) countFrom(ctx context.Context, r *pb.RangeRequest, from []byte) (int64, error) {
	if err := g.permitRange(ctx, r); err != nil {
		return 0, err
	}
	return g.cfg.Store.CountFrom(r, from)
}

func (g *guard) readTxn(ctx context.Context, r *pb.TxnRequest) (*proto.Result, error) {
	return g.read(func() error {
		who, err := g.check(ctx, func(p *authactor.Policy, who proto.Identity) error {
			return p.CheckTxn(who, r, g.leases)
		})
		if err != nil && g.cfg.Audit != nil {
			g.auditDenial(ctx, who, "Txn", err, txnTargets(nil, r)...)
		}
		return err
	}, func() (*proto.Result, error) { return g.cfg.Store.Txn(ctx, r) })
}

// state returns members, alarms and sizes, which every user may see.
func (g *guard) state(ctx context.Context, operation string) (State, error) {
	if err := g.require(ctx, operation, anyUser, audit.Target{}); err != nil {
		return State{}, err
	}
	return g.cfg.Store.State(), nil
}

func (g *guard) hashKV(ctx context.Context, revision proto.Revision) (HashKV, error) {
	if err := g.requireRoot(ctx, "HashKV"); err != nil {
		return HashKV{}, err
	}
	return g.cfg.Store.HashKV(ctx, revision)
}

// housekeeping gives root access to the whole database, and audits that.
func (g *guard) housekeeping(ctx context.Context, operation string) (Housekeeping, error) {
	who, err := g.check(ctx, rootOnly)
	if err != nil {
		g.auditDenial(ctx, who, operation, err)
		return nil, err
	}
	g.audit(ctx, audit.Record{Kind: audit.Maintenance, User: who.User, Operation: operation}, nil)
	h, ok := g.cfg.Store.(Housekeeping)
	if !ok {
		return nil, ErrNotImplemented
	}
	return h, nil
}

// readAuth answers a question about users and roles from the published policy. It needs no entry, so anonymous calls
// of AuthStatus do not grow the WAL.
func (g *guard) readAuth(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (*proto.Result, error) {
	return g.read(func() error {
		_, err := g.permitEntry(ctx, kind, r)
		return err
	}, func() (*proto.Result, error) {
		state := g.cfg.Store.State()
		outcome, err := g.cfg.Auth.Policy().Apply(state.Applied, r)
		return &proto.Result{Revision: state.Revision, Body: proto.Body{Pieces: [][]byte{outcome.Response}}}, err
	})
}
