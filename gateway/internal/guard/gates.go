package guard

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/fair"
	"troupe/gateway/internal/telemetry"
	"troupe/proto"
	"troupe/raftactor"
)

// fewGets is how many keys a transaction may read without counting as a scan.
const fewGets = 8

// readKind decides at which gate a read waits.
type readKind uint8

const (
	exemptRead readKind = iota
	keyRead
	pieceRead
	scanRead
)

func kindOfRange(r *pb.RangeRequest) readKind {
	switch {
	case len(r.RangeEnd) == 0:
		return keyRead
	case r.CountOnly && r.Revision <= 0: // the index has the current count
		return pieceRead
	}
	return scanRead
}

func kindOfTxn(t *pb.TxnRequest) readKind {
	if len(t.Success) > fewGets || len(t.Failure) > fewGets || hasRange(t) {
		return scanRead
	}
	return keyRead
}

// hasRange reports whether a transaction may look at more keys than it names.
func hasRange(t *pb.TxnRequest) bool {
	for _, c := range t.GetCompare() {
		if len(c.GetRangeEnd()) > 0 {
			return true
		}
	}
	for _, ops := range [...][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		for _, op := range ops {
			if len(op.GetRequestRange().GetRangeEnd()) > 0 || len(op.GetRequestDeleteRange().GetRangeEnd()) > 0 ||
				op.GetRequestTxn() != nil && hasRange(op.GetRequestTxn()) {
				return true
			}
		}
	}
	return false
}

// weigh returns the size of a write, and whether it has a range. Operators' requests and logins are not gated.
func weigh(r *pb.InternalRaftRequest) (bytes int, ranges, gated bool) {
	switch {
	case r.Put != nil:
		return len(r.Put.Key) + len(r.Put.Value), false, true
	case r.Txn != nil:
		return protobuf.Size(r.Txn), hasRange(r.Txn), true
	case r.DeleteRange != nil:
		return len(r.DeleteRange.Key) + len(r.DeleteRange.RangeEnd), len(r.DeleteRange.RangeEnd) > 0, true
	}
	return 0, false, r.LeaseGrant != nil || r.LeaseRevoke != nil
}

// proposeInTurn proposes a request once the gates let it through.
func (g *Guard) proposeInTurn(ctx context.Context, c *telemetry.Call, r *pb.InternalRaftRequest) (
	result *proto.Result, err error) {
	if bytes, ranges, gated := weigh(r); gated && g.cfg.Admission != nil {
		who := g.cfg.Admission.Session(ctx).Caller(r.GetHeader().GetUsername())
		pass, err := g.cfg.Admission.Gates.Write(ctx, who, bytes, ranges, g.cfg.RequestTimeout)
		if c.Waited += pass.Waited; errors.Is(err, context.DeadlineExceeded) {
			return nil, raftactor.ErrNeverProposed
		} else if err != nil {
			return nil, err
		}
		defer func() { leave(c, &pass, result) }()
		if pass.Waited > 0 { // those ahead of it may have used up a quota
			if err := g.checkQuotas(r); err != nil {
				return nil, err
			}
		}
	}
	c.Lap(telemetry.PhaseQueue)
	result, err = g.raft.Propose(ctx, r)
	g.cfg.RequestTimes.Proposed(r, c.Lap(telemetry.PhaseApplyWait), err)
	return result, err
}

// Scan runs a read of unknown size that checks its own permission, such as that of a lease's keys, in its turn.
func (g *Guard) Scan(ctx context.Context, run func() (*proto.Result, error)) (*proto.Result, error) {
	return g.runInTurn(ctx, scanRead, run)
}

// runInTurn runs a permitted read once its gate lets it through.
func (g *Guard) runInTurn(ctx context.Context, kind readKind, run func() (*proto.Result, error)) (
	result *proto.Result, err error) {
	c := telemetry.CallOf(ctx)
	if kind == exemptRead || c.Probe || g.cfg.Admission == nil {
		return run()
	}
	var pass fair.Pass
	if who := g.cfg.Admission.Session(ctx).Caller(c.User); kind == scanRead {
		pass, err = g.cfg.Admission.Gates.Scan(ctx, who)
	} else {
		pass, err = g.cfg.Admission.Gates.Read(ctx, who, kind == pieceRead)
	}
	if c.Waited += pass.Waited; err != nil {
		return nil, err
	}
	defer func() { leave(c, &pass, result) }()
	return run()
}

func leave(c *telemetry.Call, pass *fair.Pass, result *proto.Result) {
	if result == nil {
		pass.Fail()
		return
	}
	c.Scanned += result.Scanned
	pass.Leave(result.Scanned, result.Body.Len())
}
