package intake

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
)

// kubernetesCompactionKey is what kube-apiserver writes before each of its compactions, in a transaction of one put.
const kubernetesCompactionKey = "compact_rev_key"

// checkMemory refuses a write that would add to a full memory, unless a compaction depends on it.
func (in *Intake) checkMemory(r *pb.InternalRaftRequest) error {
	if in.cfg.Admission.FitsGrowth() || in.precedesCompaction(r) {
		return nil
	}
	return in.cfg.Admission.AdmitGrowth()
}

// precedesCompaction recognizes kube-apiserver's write, and any put while the current revision is compacted.
//
// A compaction keeps the keys that were deleted at its own revision. If revision 7 has deleted all keys, only a
// compaction at 8 frees them, and only a put can lead there.
func (in *Intake) precedesCompaction(r *pb.InternalRaftRequest) bool {
	if ops := r.Txn.GetSuccess(); len(ops) == 1 && string(ops[0].GetRequestPut().GetKey()) == kubernetesCompactionKey {
		return true
	}
	state := in.cfg.Store.State()
	return state.Compacted == state.Revision && r.LeaseGrant == nil
}

// unreservedApplyBytes is what any write may take, so that a full member can still be emptied.
const unreservedApplyBytes = 2 << 20

// reserveApply waits for the memory that a write takes when it is applied. Once it is committed, every member must
// apply it, also after a restart. A call that has reserved its response uses that reserver instead of spare, because
// whoever waits must hold nothing.
func (in *Intake) reserveApply(ctx context.Context, r *pb.InternalRaftRequest, spare *admission.Reserver) error {
	bytes, err := in.cfg.Store.ApplyBytes(ctx, r)
	if err != nil || bytes <= unreservedApplyBytes {
		return err
	}
	reserver := cmp.Or(telemetry.CallOf(ctx).Reserver, spare)
	err = reserver.Reserve(ctx, int(bytes))
	if err == nil {
		reserver.Try(int(bytes), int(bytes)) // or a measurement during the apply would count them again
	}
	if errors.Is(err, admission.ErrExceedsMemory) {
		return rpcerr.ErrApplyTooLarge
	}
	return err
}
