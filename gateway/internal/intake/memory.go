package intake

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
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
// apply it, also after a restart. It returns the bytes that it has reserved.
func (in *Intake) reserveApply(ctx context.Context, r *pb.InternalRaftRequest, size int, from *admission.Reserver) (
	int, error) {
	changed, err := in.cfg.Store.ApplyBytes(ctx, r)
	if err != nil {
		return 0, err
	}
	loaded, err := in.cfg.Store.LoadedBytes(ctx, r)
	// An update that gets the stored value if it fails, as Kubernetes' do, has already been charged twice its own size.
	if loaded <= 2*int64(size) {
		loaded = 0
	}
	if err != nil || changed <= unreservedApplyBytes && loaded == 0 {
		return 0, err
	}
	// The values are only a guess, since another branch may run. They make a write wait, but never too large.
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

// checkAgain follows a wait, in which others may have used up a quota or filled a range. It does not wait for
// others, because the write holds a slot at the gates.
//
// The bytes count as allocated from here on. Otherwise a measurement during the apply would count them again, and the
// next calls would be refused. One before the commit finds too much capacity instead, until the next.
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
