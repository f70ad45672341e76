package keyspace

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

// Covers reports whether a key counts for a quota.
func Covers(q *PrefixQuota, key []byte) bool {
	return len(key) >= len(q.Prefix) && string(key[:len(q.Prefix)]) == q.Prefix
}

// cost estimates what a request adds to the prefix. A txn costs as much as its dearer branch. A put with
// ignore_value carries no value but stores the current one again, so it costs the headBytes of its key.
func (q *PrefixQuota) cost(put *pb.PutRequest, txn *pb.TxnRequest, headBytes func(key []byte) int64) int64 {
	switch {
	case put.GetIgnoreValue() && Covers(q, put.Key):
		return max(int64(putRecordOverhead+len(put.Key)), headBytes(put.Key))
	case put != nil && Covers(q, put.Key):
		return int64(putRecordOverhead + len(put.Key) + len(put.Value))
	case txn != nil:
		return max(q.costOps(txn.Success, headBytes), q.costOps(txn.Failure, headBytes))
	}
	return 0
}

func (q *PrefixQuota) costOps(ops []*pb.RequestOp, headBytes func(key []byte) int64) (sum int64) {
	for _, op := range ops {
		sum += q.cost(op.GetRequestPut(), op.GetRequestTxn(), headBytes)
	}
	return sum
}

// ExceededQuota returns the quota that has no room for the puts of a request, and what they would add to it. Of several
// it returns the one with the longest prefix, and nil if all have room or an unknown use. It is asked before a request
// is proposed, never at apply, where members with different quotas must agree.
func ExceededQuota(quotas []PrefixQuotaUse, r *pb.InternalRaftRequest, headBytes func(key []byte) int64,
) (exceeded *PrefixQuotaUse, cost int64) {
	for i := range quotas {
		q := &quotas[i]
		if !q.Known || exceeded != nil && len(q.Prefix) <= len(exceeded.Prefix) {
			continue
		}
		if n := q.cost(r.Put, r.Txn, headBytes); n > 0 && n > q.Limit-q.Used {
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
