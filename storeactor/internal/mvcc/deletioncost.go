package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
)

const (
	// A revision is one commit of the database, and until then each deleted key takes deletionKeyBytes and
	// deletionKeyCopies times its length: in its event, among the unwritten changes, and in bbolt's transaction.
	deletionKeyBytes  = 480
	deletionKeyCopies = 3
	// deletionKeysCounted is how many keys of a range are worth a walk for their lengths.
	deletionKeysCounted = 4096
)

// DeletionBytes estimates the memory that every member needs to apply the deletions of ranges in a request. It leaves
// out those of few keys. A transaction counts with its costlier branch.
func DeletionBytes(s *State, r *pb.InternalRaftRequest) int64 {
	return s.rangeDeletionBytes(r.DeleteRange) + s.txnDeletionBytes(r.Txn)
}

func (s *State) txnDeletionBytes(t *pb.TxnRequest) int64 {
	if t == nil {
		return 0
	}
	return max(s.branchDeletionBytes(t.Success), s.branchDeletionBytes(t.Failure))
}

func (s *State) branchDeletionBytes(ops []*pb.RequestOp) (bytes int64) {
	for _, op := range ops {
		bytes += s.rangeDeletionBytes(op.GetRequestDeleteRange()) + s.txnDeletionBytes(op.GetRequestTxn())
	}
	return bytes
}

func (s *State) rangeDeletionBytes(d *pb.DeleteRangeRequest) (bytes int64) {
	if len(d.GetRangeEnd()) == 0 || s.Keys < deletionKeysCounted {
		return 0
	}
	index, keys := reader{tree: s.tree}, schema.NewKeyRange(d.Key, d.RangeEnd)
	if index.living(keys) < deletionKeysCounted {
		return 0
	}
	index.visit(keys, func(e *keyEntry) bool {
		if e.alive() {
			bytes += deletionKeyBytes + deletionKeyCopies*int64(len(e.key))
		}
		return true
	})
	return bytes
}
