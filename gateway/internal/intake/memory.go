package intake

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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

// checkSize refuses a write that exceeds a quota, or that the member could not apply in its memory.
func (in *Intake) checkSize(ctx context.Context, r *pb.InternalRaftRequest) error {
	if err := in.checkQuotas(r); err != nil {
		return err
	}
	bytes, err := in.cfg.Store.ApplyBytes(ctx, r)
	if err != nil {
		return err
	}
	return in.cfg.Admission.AdmitApply(bytes)
}
