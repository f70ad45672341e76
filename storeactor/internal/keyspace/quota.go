package keyspace

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// PrefixQuota limits the space in the database for the keys that begin with Prefix, including their old revisions.
// Prefixes may nest, and a key counts against every quota whose prefix it has.
type PrefixQuota struct {
	Prefix string
	// Limit is the quota in bytes. Like PrefixUse.Bytes, it counts the keys and values of the stored records.
	Limit int64
}

// PrefixQuotaUse is a quota together with the number of bytes that its prefix uses.
type PrefixQuotaUse struct {
	PrefixQuota
	// Used is valid only if Known is true. After a start or the installation of a snapshot, Known is false until the
	// prefix's records have been counted.
	Used  int64
	Known bool
}

// putRecordOverhead estimates the bytes that a put's record takes beyond its key and value: the revision under which
// the record is stored, and the other fields of the KeyValue.
const putRecordOverhead = 32

// Covers reports whether key begins with the prefix of the quota q.
func Covers(q *PrefixQuota, key []byte) bool {
	return len(key) >= len(q.Prefix) && string(key[:len(q.Prefix)]) == q.Prefix
}

// cost estimates how many bytes a put or a txn adds to the quota's prefix. A txn costs as much as the more expensive of
// its two branches. A put with ignore_value carries no value, but stores the key's current value again. So its cost is
// headBytes(key), the size of the key's current record.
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

// ExceededQuota returns the quota that the puts of a request would exceed, and the bytes that they would add to that
// quota's prefix. If they would exceed several quotas, it returns the quota with the longest prefix. It ignores quotas
// whose use is unknown, and returns nil if no quota would be exceeded.
//
// Call ExceededQuota only before a request is proposed. At apply time, all members must reach the same result, although
// they may have different quotas.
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

// QuotasWithin returns the quotas that can cover a key with the prefix within. Those are the quotas whose prefix begins
// with within, or is itself a prefix of within.
func QuotasWithin(quotas []PrefixQuotaUse, within []byte) (found []PrefixQuotaUse) {
	for _, q := range quotas {
		if n := min(len(within), len(q.Prefix)); string(within[:n]) == q.Prefix[:n] {
			found = append(found, q)
		}
	}
	return found
}
