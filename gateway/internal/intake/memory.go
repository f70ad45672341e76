package intake

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
)

// kubernetesCompactionKey is the key that kube-apiserver writes before each of its compactions, in a transaction with
// one put.
const kubernetesCompactionKey = "compact_rev_key"

// checkMemory rejects a write that would grow the member's data while memory is full, unless a compaction depends on
// that write.
func (in *Intake) checkMemory(r *pb.InternalRaftRequest) error {
	if in.cfg.Admission.FitsGrowth() || in.precedesCompaction(r) {
		return nil
	}
	return in.cfg.Admission.AdmitGrowth()
}

// precedesCompaction reports whether a write may be needed before a compaction can free memory. There are two cases:
//   - kube-apiserver's write to kubernetesCompactionKey.
//   - Any put while the store is compacted at its current revision. A compaction keeps the keys that were deleted at
//     the compaction's own revision. So if revision 7 has deleted all keys, only a compaction at 8 frees them, and only
//     a put can create revision 8.
func (in *Intake) precedesCompaction(r *pb.InternalRaftRequest) bool {
	if ops := r.Txn.GetSuccess(); len(ops) == 1 && string(ops[0].GetRequestPut().GetKey()) == kubernetesCompactionKey {
		return true
	}
	state := in.cfg.Store.State()
	return state.Compacted == state.Revision && r.LeaseGrant == nil
}

// unreservedApplyBytes is how much memory a write may need for its apply without a reservation. This allowance lets
// clients delete keys from a member whose memory is full.
const unreservedApplyBytes = 2 << 20

// reserveApply reserves the memory that applying a write will need, waits for it if necessary, and returns the reserved
// bytes. It reserves nothing for a write that needs at most unreservedApplyBytes and loads few stored values. The
// reservation must happen before the proposal, because every member has to apply a committed write, also after a
// restart.
func (in *Intake) reserveApply(ctx context.Context, r *pb.InternalRaftRequest, size int, from *admission.Reserver) (
	int, error) {
	changed, err := in.cfg.Store.ApplyBytes(ctx, r)
	if err != nil {
		return 0, err
	}
	loaded, err := in.cfg.Store.LoadedBytes(ctx, r)
	// A request has already been charged twice its own size. That covers an update like those of Kubernetes, which returns
	// the stored value if its comparison fails.
	if loaded <= 2*int64(size) {
		loaded = 0
	}
	if err != nil || changed <= unreservedApplyBytes && loaded == 0 {
		return 0, err
	}
	// loaded, the size of the stored values that the write reads, is only an estimate, because another branch of the
	// transaction may run. So it can make the write wait, but never causes the write to be rejected as too large.
	bytes := in.cfg.Admission.WithGuess(0, loaded)
	if changed > unreservedApplyBytes {
		bytes = max(bytes, int(changed))
	}
	err = from.Reserve(ctx, bytes)
	if errors.Is(err, admission.ErrExceedsMemory) {
		err = rpcerr.ErrApplyTooLarge
	}
	return bytes, err
}

// checkAgain repeats the checks of quotas and memory after a write has waited. Meanwhile other writes may have used up
// a quota, or added keys to a range that this write deletes. checkAgain does not wait for other calls to release
// memory, because the write already holds a part of the capacity for writes in flight (see package fair).
//
// If the apply needs more than unreservedApplyBytes, its reserved bytes count as already allocated from here on.
// Otherwise a measurement of the process's memory during the apply would count them twice, and the next calls would be
// rejected. The price is that a measurement before the commit overestimates the free memory, until the next
// measurement.
func (in *Intake) checkAgain(ctx context.Context, r *pb.InternalRaftRequest, from *admission.Reserver,
	reserved int) error {
	if err := in.checkQuotas(r); err != nil {
		return err
	}
	switch bytes, err := in.cfg.Store.ApplyBytes(ctx, r); {
	case err != nil || bytes <= unreservedApplyBytes:
		return err
	case !in.cfg.Admission.Backs(bytes):
		return rpcerr.ErrApplyTooLarge
	case !from.Try(int(bytes), int(bytes)) && int(bytes) > reserved:
		return in.cfg.Admission.RefuseResponse(int(bytes))
	}
	return nil
}
