package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// PrefixQuota limits what the keys that begin with Prefix may take, history included. Prefixes may nest: a key counts
// for every quota that covers it.
type PrefixQuota struct {
	Prefix string
	// Limit is in bytes, counted as PrefixUse.Bytes is.
	Limit int64
}

// PrefixQuotaUse is a quota and its use.
type PrefixQuotaUse struct {
	PrefixQuota
	// Used is valid if Known. After a start or a snapshot install it is unknown until the prefix has been counted.
	Used  int64
	Known bool
}

// putRecordOverhead estimates what a put's record takes beyond its key and value: the revision that it is stored
// under, and the other fields.
const putRecordOverhead = 32

func (q *PrefixQuota) covers(key []byte) bool {
	return len(key) >= len(q.Prefix) && string(key[:len(q.Prefix)]) == q.Prefix
}

// cost estimates what a request adds to the prefix. A txn costs as much as its dearer branch.
func (q *PrefixQuota) cost(put *pb.PutRequest, txn *pb.TxnRequest) int64 {
	switch {
	case put != nil && q.covers(put.Key):
		return int64(putRecordOverhead + len(put.Key) + len(put.Value))
	case txn != nil:
		return max(q.costOps(txn.Success), q.costOps(txn.Failure))
	}
	return 0
}

func (q *PrefixQuota) costOps(ops []*pb.RequestOp) (sum int64) {
	for _, op := range ops {
		sum += q.cost(op.GetRequestPut(), op.GetRequestTxn())
	}
	return sum
}

// ExceededQuota returns the quota that has no room for the puts of a request, and what they would add to it. Of several
// it returns the one with the longest prefix, and nil if all have room or an unknown use. It is asked before a request
// is proposed, never at apply, where members with different quotas must agree.
func ExceededQuota(quotas []PrefixQuotaUse, r *pb.InternalRaftRequest) (exceeded *PrefixQuotaUse, cost int64) {
	for i := range quotas {
		q := &quotas[i]
		if !q.Known || exceeded != nil && len(q.Prefix) <= len(exceeded.Prefix) {
			continue
		}
		if n := q.cost(r.Put, r.Txn); n > 0 && n > q.Limit-q.Used {
			exceeded, cost = q, n
		}
	}
	return exceeded, cost
}

// QuotasWithin returns the quotas that cover some key with a prefix.
func QuotasWithin(quotas []PrefixQuotaUse, within []byte) (found []PrefixQuotaUse) {
	for _, q := range quotas {
		if n := min(len(within), len(q.Prefix)); string(within[:n]) == q.Prefix[:n] {
			found = append(found, q)
		}
	}
	return found
}
