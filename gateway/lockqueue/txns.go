package lockqueue

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/proto"
)

// queue builds the transactions for one lease's key in the queue of a lock or an election. The key has the same format
// as in clientv3's concurrency package: the name, a slash, and the lease ID in lower-case hex.
type queue struct{ prefix, end, key []byte }

func newQueue(name []byte, lease string) queue {
	prefix := slices.Concat(name, []byte{'/'})
	return queue{prefix: prefix, end: slices.Concat(name, []byte{'/' + 1}), key: slices.Concat(prefix, []byte(lease))}
}

// join returns the transaction that joins the queue. If the lease's key does not exist, the transaction reads the last
// key of the queue and then creates the lease's key. If the key exists, the transaction reads that key and the first
// key of the queue, and rewrites the lease's key unchanged.
func (q queue) join(value []byte, lease int64) *pb.TxnRequest {
	first := &pb.RangeRequest{Key: q.prefix, RangeEnd: q.end, Limit: 1, KeysOnly: true,
		SortOrder: pb.RangeRequest_ASCEND, SortTarget: pb.RangeRequest_CREATE}
	return &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(q.key, 0)},
		Success: []*pb.RequestOp{rangeOp(q.last()), putOp(&pb.PutRequest{Key: q.key, Value: value, Lease: lease})},
		Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: q.key}), rangeOp(first),
			putOp(&pb.PutRequest{Key: q.key, IgnoreValue: true, IgnoreLease: true})},
	}
}

// changeValue returns a transaction that sets the key's value if the key's ModRevision still equals the parameter
// modified. Otherwise the transaction only reads the key. So it cannot overwrite the value of a later call, however
// late it is applied.
func (q queue) changeValue(modified int64, value []byte, lease int64) *pb.TxnRequest {
	txn := onlyIf(q.modifiedAt(modified), putOp(&pb.PutRequest{Key: q.key, Value: value, Lease: lease}))
	txn.Failure = []*pb.RequestOp{q.ownOp()}
	return txn
}

// readPosition returns a transaction that reads the lease's key and the key directly before it in the queue.
func (q queue) readPosition(created int64) *pb.TxnRequest {
	return &pb.TxnRequest{Success: []*pb.RequestOp{q.ownOp(), rangeOp(q.ahead(created))}}
}

// withdrawal returns a transaction that deletes the key of a failed call, under rule 2 in the package comment. The
// call's own write must be the last write to the key. Also, the key must not be first in the queue, unless the call has
// created it behind another key. The transaction's second operation reads the key, to show whether the key still
// exists. The transaction has no put, so it also works during a NOSPACE alarm.
func (q queue) withdrawal(p place) *pb.TxnRequest {
	deletion := deleteOp(q.key)
	if !p.createdBehind {
		// A comparison over a range must hold for every key in the range. So this one holds if no key is older than ours.
		isFirst := &pb.Compare{Key: q.prefix, RangeEnd: q.end, Target: pb.Compare_CREATE, Result: pb.Compare_GREATER,
			TargetUnion: &pb.Compare_CreateRevision{CreateRevision: p.created - 1}}
		deletion = txnOp(&pb.TxnRequest{Compare: []*pb.Compare{isFirst}, Failure: []*pb.RequestOp{deletion}})
	}
	return &pb.TxnRequest{Success: []*pb.RequestOp{txnOp(onlyIf(q.modifiedAt(p.written), deletion)), q.ownOp()}}
}

// Proclaim returns the transaction that changes a leader's value and lease. It fails if the leader's key is gone.
func Proclaim(leader *proto.LeaderKey, value []byte) *pb.TxnRequest {
	put := &pb.PutRequest{Key: leader.Key, Value: value, Lease: leader.Lease}
	return onlyIf(createdAt(leader.Key, leader.Rev), putOp(put))
}

// Resign returns the transaction that deletes a leader's key, unless the key has been deleted and created again since.
func Resign(leader *proto.LeaderKey) *pb.TxnRequest {
	return onlyIf(createdAt(leader.Key, leader.Rev), deleteOp(leader.Key))
}

func (q queue) last() *pb.RangeRequest {
	return &pb.RangeRequest{Key: q.prefix, RangeEnd: q.end, Limit: 1, KeysOnly: true,
		SortOrder: pb.RangeRequest_DESCEND, SortTarget: pb.RangeRequest_CREATE}
}

func (q queue) ahead(created int64) *pb.RangeRequest {
	r := q.last()
	r.MaxCreateRevision = created - 1
	return r
}

func (q queue) ownOp() *pb.RequestOp { return rangeOp(&pb.RangeRequest{Key: q.key, KeysOnly: true}) }

func (q queue) modifiedAt(revision int64) *pb.Compare {
	return &pb.Compare{Key: q.key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}}
}

func createdAt(key []byte, revision int64) *pb.Compare {
	return &pb.Compare{Key: key, Target: pb.Compare_CREATE,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: revision}}
}

func onlyIf(c *pb.Compare, op *pb.RequestOp) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: []*pb.Compare{c}, Success: []*pb.RequestOp{op}}
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func deleteOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}
}

func txnOp(r *pb.TxnRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
}

// deletionOf watches for a key's deletion after a revision.
func deletionOf(key []byte, after int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: key, StartRevision: after + 1,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}
}

// keyAt returns the key that a transaction's nth operation has read, or nil.
func keyAt(r *pb.TxnResponse, n int) *mvccpb.KeyValue {
	if kvs := r.GetResponses()[n].GetResponseRange().GetKvs(); len(kvs) > 0 {
		return kvs[0]
	}
	return nil
}
