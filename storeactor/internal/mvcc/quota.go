package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// TotalAfter estimates Total once the unwritten bytes are committed. They go into free pages first.
func TotalAfter(s dbfile.FileSizes, unwritten int64) int64 { return max(s.Total, s.InUse+unwritten) }

// QuotaCost estimates how many bytes a request adds to the file: PutCost, TxnCost, LeaseCost, otherwise 0. The estimate
// is etcd's. A NOSPACE alarm refuses exactly the requests of positive cost.
func QuotaCost(r *pb.InternalRaftRequest) int {
	switch {
	case r.Put != nil:
		return PutCost(r.Put)
	case r.Txn != nil:
		return TxnCost(r.Txn)
	case r.LeaseGrant != nil:
		return LeaseCost
	}
	return 0
}

// PutCost is 256 bytes and those of key and value.
func PutCost(r *pb.PutRequest) int { return quotaPutOverhead + len(r.Key) + len(r.Value) }

// TxnCost is the cost of the puts in the dearer branch, nested ones too; 0 if nothing in it puts. The request need not
// have been checked.
func TxnCost(r *pb.TxnRequest) int { return max(costOps(r.GetSuccess()), costOps(r.GetFailure())) }

func costOps(ops []*pb.RequestOp) int {
	n := 0
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			n += PutCost(put)
		} else if txn := op.GetRequestTxn(); txn != nil {
			n += TxnCost(txn)
		}
	}
	return n
}

// overQuota says whether the request does not fit the file. Like etcd's it is asked before the request is executed,
// and does not keep it from being executed: other members may have room. It is asked on every member, because each
// raises an alarm of its own, whoever waits for the answer.
func (m *Machine) overQuota(r *pb.InternalRaftRequest) bool {
	cost := QuotaCost(r)
	return cost > 0 && m.sizes.Projected(m.credit.payload+int64(m.out.payload))+int64(cost) >= m.quota
}

// AwaitsCompaction reports whether a batch should wait, because it could take the file to the quota while a compaction
// is freeing pages. A member that catches up gets its history faster than it can compact it. Waiting gives it the file
// size that the others had. Pages may be half empty, so unwritten bytes count twice.
func (m *Machine) AwaitsCompaction(b *proto.Batch) bool {
	if m.quota <= 0 || !m.Compacting() || m.sizes.Projected(0) >= m.quota {
		return false
	}
	cost := int64(0)
	for i := range b.Commands {
		if r := b.Commands[i].Request; r != nil {
			cost += int64(QuotaCost(r))
		}
	}
	return cost > 0 && m.sizes.InUse+2*(m.credit.payload+int64(m.out.payload)+cost) >= m.quota
}
