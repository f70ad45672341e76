package intake

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/fair"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Propose checks quotas, memory and quorum, waits at the gates, checks disk space, and proposes a permitted request.
func (in *Intake) Propose(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	if err := in.checkQuotas(r); err != nil {
		return nil, err
	}
	if err := in.redirectOrHold(ctx); err != nil {
		return nil, err
	}
	result, err := in.proposeInTurn(ctx, telemetry.CallOf(ctx), r)
	if errors.Is(err, raftactor.ErrDiskStalled) && in.Redirects(ctx) {
		return nil, rpcerr.ErrTryElsewhere // nothing was proposed, and clientv3 repeats a write after no other error
	}
	return result, in.redirectIfFull(err)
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

// proposeInTurn proposes a request once it has its memory, and the gates let it through.
func (in *Intake) proposeInTurn(ctx context.Context, c *telemetry.Call, r *pb.InternalRaftRequest) (
	result *proto.Result, err error) {
	// A call that has reserved its response uses that reserver, because whoever waits must hold nothing.
	own := in.cfg.Admission.Reserver(ctx, admission.Response)
	defer own.Release()
	reserver := cmp.Or(c.Reserver, &own)
	bytes, ranges, gated := weigh(r, &c.Write)
	reserved, err := in.reserveApply(ctx, r, bytes, reserver)
	if err != nil {
		return nil, err
	}
	var progress raftactor.Progress
	if gated {
		who := in.cfg.Admission.Session(ctx).Caller(r.GetHeader().GetUsername())
		// Taking turns can double a wait, and must not time out a write that arrival order would have served.
		pass, err := in.cfg.Admission.Gates.Write(ctx, who, operations(r.Txn), bytes, ranges, 2*in.cfg.RequestTimeout)
		c.Waited += pass.Waited
		c.WaitedAt(pass.Gate, pass.Waited)
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, raftactor.ErrNeverProposed
		} else if err != nil {
			return nil, err
		}
		defer func() {
			if progress.Outcome.Valid() {
				go in.leaveWhenDone(pass, progress, *reserver)
				*reserver = admission.Reserver{}
				return
			}
			pass.Committed(progress.Committed())
			c.Scanned += leave(&pass, result)
		}()
		if reserved > 0 || pass.Waited > 0 {
			if err := in.checkAgain(ctx, r, reserver, reserved); err != nil {
				return nil, err
			}
		}
	}
	c.EndPhase(telemetry.PhaseQueue)
	if lacksSpace(in.cfg.Store.FileStatus(), r) {
		err = storeactor.ErrDiskFull
	} else {
		c.Write.Reserved = reserver.Bytes() + 2*bytes // a request is charged twice its size
		result, progress, err = in.cfg.Raft.ProposeTracked(ctx, r, &c.Write)
	}
	took := c.EndPhase(telemetry.PhaseApplyWait)
	if progress.Outcome.Valid() { // raft still has the request
		c.WaitedAt(telemetry.AtCommitOrApply, took)
	} else {
		c.WaitedForEntry(took, progress.Committed())
	}
	in.cfg.RequestTimes.Proposed(r, took, err)
	return result, err
}

// leaveWhenDone holds the slot and the memory of a write whose caller has left, and charges it. Otherwise a client with
// short deadlines could put any amount of work into raft, for free. The window bounds the number of these goroutines.
//
// A leader that fails may take the write with it, and raft then waits for its timeout. Others must not wait that long.
func (in *Intake) leaveWhenDone(pass fair.Pass, progress raftactor.Progress, memory admission.Reserver) {
	defer memory.Release()
	ctx, cancel := in.cfg.Raft.WhileLeader(context.Background(), in.cfg.Raft.Status().Leader)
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
