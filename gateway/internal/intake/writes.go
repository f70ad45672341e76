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
		return nil, rpcerr.ErrTryElsewhere // nothing was proposed; clientv3 retries a write only on this error
	}
	return result, in.redirectIfFull(err)
}

// hasRange reports whether a transaction compares, reads or deletes a range of keys.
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

// operations returns the number of operations in a transaction's longer branch. It returns 1 if t is nil, which stands
// for any other write.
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

// weigh returns the size of a write, whether it covers a range of keys, and whether it must wait at the gates.
// Administrative requests and logins bypass the gates.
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

// proposeInTurn reserves the memory for a request, waits at the gates, and then proposes the request.
func (in *Intake) proposeInTurn(ctx context.Context, c *telemetry.Call, r *pb.InternalRaftRequest) (
	result *proto.Result, err error) {
	// A call must not wait for memory while it holds another reservation, or calls could wait for each other. So if the
	// call already has a reserver for its response, use that one.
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
		// Fair queuing can double a write's wait. So allow twice the request timeout, or a write could time out that a
		// first-come, first-served queue would have served.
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
	if progress.Outcome.Valid() { // the caller has left, but raft still has the request
		c.WaitedAt(telemetry.AtCommitOrApply, took)
	} else {
		c.WaitedForEntry(took, progress.Committed())
	}
	in.cfg.RequestTimes.Proposed(r, took, err)
	return result, err
}

// leaveWhenDone runs in a goroutine after the caller of a write has left. It keeps the write's memory, and its slot
// among the writes in flight (pass), until raft is done with the write, and then charges the client for the work.
// Otherwise a client with short deadlines could put any amount of work into raft without being charged. The limit on
// writes in flight also limits the number of these goroutines.
//
// The wait also ends when the leader changes. A failed leader may have lost the write, and raft would report that only
// after the request timeout. Other writes must not wait so long for the slot.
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
