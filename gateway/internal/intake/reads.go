package guard

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/fair"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A read is a scan if it looks at more than fewKeys keys, or loads more than fewValues values, which may be large.
const fewKeys, fewValues = 1024, 8

// readKind decides at which gate a read waits.
type readKind uint8

const (
	exemptRead readKind = iota
	keyRead
	pieceRead
	scanRead
)

// readSize adds up the keys that a read will look at and the values that it will load.
type readSize struct {
	store        upstream.Store
	keys, values int64
	ranges       bool
}

func (s readSize) kind() readKind {
	switch {
	case s.keys > fewKeys || s.values > fewValues:
		return scanRead
	case s.ranges:
		return pieceRead
	}
	return keyRead
}

// withRange asks the index, which has the current count of a range without visiting all its keys.
func (s readSize) withRange(r *pb.RangeRequest) readSize {
	keys := int64(1)
	if len(r.RangeEnd) > 0 && s.kind() != scanRead {
		s.ranges = true
		if r.Revision > 0 {
			keys = fewKeys + 1 // counting them could take as long as the read
		} else if !r.CountOnly {
			keys, _ = s.store.CountFrom(r, r.Key) // the read will report the error
		}
	}
	s.keys += max(keys, 1)
	if r.Limit > 0 && r.SortTarget != pb.RangeRequest_VALUE {
		keys = min(keys, r.Limit)
	}
	s.values += keys
	return s
}

// withTxn adds the comparisons of ranges and the larger branch.
func (s readSize) withTxn(t *pb.TxnRequest) readSize {
	for _, c := range t.Compare {
		if len(c.GetRangeEnd()) > 0 {
			s = s.withRange(&pb.RangeRequest{Key: c.Key, RangeEnd: c.RangeEnd})
		}
	}
	a, b := s.withOps(t.Success), s.withOps(t.Failure)
	return readSize{s.store, max(a.keys, b.keys), max(a.values, b.values), a.ranges || b.ranges}
}

func (s readSize) withOps(ops []*pb.RequestOp) readSize {
	for _, op := range ops {
		if r := op.GetRequestRange(); r != nil {
			s = s.withRange(r)
		} else if t := op.GetRequestTxn(); t != nil {
			s = s.withTxn(t)
		}
	}
	return s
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

// operations counts those of a transaction's longer branch. Any other write is one.
func operations(t *pb.TxnRequest) int {
	most := 1
	for _, ops := range [...][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		count := 0
		for _, op := range ops {
			count += operations(op.GetRequestTxn())
		}
		most = max(most, count)
	}
	return most
}

// weigh returns the size of a write, and whether it has a range. Operators' requests and logins are not gated.
func weigh(r *pb.InternalRaftRequest, encoded *raftactor.EncodedWrite) (bytes int, ranges, gated bool) {
	switch {
	case r.Put != nil:
		return len(r.Put.Key) + len(r.Put.Value), false, true
	case r.Txn != nil:
		return encoded.Size(r.Txn), hasRange(r.Txn), true
	case r.DeleteRange != nil:
		return len(r.DeleteRange.Key) + len(r.DeleteRange.RangeEnd), len(r.DeleteRange.RangeEnd) > 0, true
	}
	return 0, false, r.LeaseGrant != nil || r.LeaseRevoke != nil
}

// proposeInTurn proposes a request once the gates let it through.
func (g *Guard) proposeInTurn(ctx context.Context, c *telemetry.Call, r *pb.InternalRaftRequest) (
	result *proto.Result, err error) {
	var progress raftactor.Progress
	if bytes, ranges, gated := weigh(r, &c.Write); gated && g.cfg.Admission != nil {
		who := g.cfg.Admission.Session(ctx).Caller(r.GetHeader().GetUsername())
		// Taking turns can double a wait, and must not time out a write that arrival order would have served.
		pass, err := g.cfg.Admission.Gates.Write(ctx, who, operations(r.Txn), bytes, ranges, 2*g.cfg.RequestTimeout)
		c.Waited += pass.Waited
		c.WaitedAt(pass.Gate, pass.Waited)
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, raftactor.ErrNeverProposed
		} else if err != nil {
			return nil, err
		}
		defer func() {
			if progress.Outcome.Valid() {
				go g.leaveWhenDone(pass, progress)
				return
			}
			pass.Committed(progress.Committed())
			c.Scanned += leave(&pass, result)
		}()
		if pass.Waited > 0 { // those ahead of it may have used up a quota
			if err := g.checkQuotas(r); err != nil {
				return nil, err
			}
		}
	}
	c.Lap(telemetry.PhaseQueue)
	if lacksSpace(g.cfg.Optional.FileStatus(), r) {
		err = storeactor.ErrDiskFull
	} else {
		result, progress, err = g.cfg.Optional.ProposeTracked(ctx, r, &c.Write)
	}
	took := c.Lap(telemetry.PhaseApplyWait)
	if progress.Outcome.Valid() { // raft still has the request
		c.WaitedAt(telemetry.AtCommitOrApply, took)
	} else {
		c.WaitedForEntry(took, progress.Committed())
	}
	g.cfg.RequestTimes.Proposed(r, took, err)
	return result, err
}

// leaveWhenDone holds the slot of a write whose caller has left, and charges it. Otherwise a client with short
// deadlines could put any amount of work into raft, for free. The window bounds the number of these goroutines.
//
// A leader that fails may take the write with it, and raft then waits for its timeout. Others must not wait that long.
func (g *Guard) leaveWhenDone(pass fair.Pass, progress raftactor.Progress) {
	ctx, cancel := g.cfg.Optional.WhileLeader(context.Background(), g.cfg.Raft.Status().Leader)
	defer cancel()
	result, err := progress.Outcome.Wait(ctx)
	if ctx.Err() == nil {
		pass.Committed(progress.Committed())
	}
	leave(&pass, result)
	if err == nil {
		upstream.Release(result)
	}
}

// ReadLease runs a read of a lease's keys, which checks its own permission, in its turn.
func (g *Guard) ReadLease(ctx context.Context, id proto.LeaseID, run func() (*proto.Result, error)) (
	*proto.Result, error) {
	size := readSize{ranges: true}
	for range g.cfg.Optional.LeaseKeys.AttachedKeys(id) {
		size.keys++
		if size.kind() == scanRead {
			break
		}
	}
	return g.runInTurn(ctx, size.kind(), run)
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
	c.Waited += pass.Waited
	c.WaitedAt(pass.Gate, pass.Waited)
	if err != nil {
		return nil, err
	}
	defer func() { c.Scanned += leave(&pass, result) }()
	return run()
}

// leave returns the number of keys that the call was charged for.
func leave(pass *fair.Pass, result *proto.Result) int64 {
	if result == nil {
		pass.Fail()
		return 0
	}
	pass.Leave(result.Scanned, result.Body.Len())
	return result.Scanned
}
