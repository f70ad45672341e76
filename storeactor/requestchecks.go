package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/requestcheck"
	"troupe/storeactor/internal/schema"
)

// KeyRange is a set of keys: one key, the keys of [From, To), or all keys from From on.
type KeyRange = schema.KeyRange

// NewKeyRange returns the set of keys that a request's key and range_end stand for. An empty rangeEnd means only key.
// A rangeEnd of the single byte 0 means every key from key on. Any other rangeEnd means the keys in [key, rangeEnd).
func NewKeyRange(key, rangeEnd []byte) KeyRange { return schema.NewKeyRange(key, rangeEnd) }

// CheckRange returns ErrKeyEmpty or ErrSortOption if a range request is malformed.
func CheckRange(r *pb.RangeRequest) error { return requestcheck.CheckRange(r) }

// CheckPut returns ErrKeyEmpty, ErrValueProvided or ErrLeaseProvided if a put request is malformed.
func CheckPut(r *pb.PutRequest) error { return requestcheck.CheckPut(r) }

// CheckDeleteRange returns ErrKeyEmpty if a delete request is malformed.
func CheckDeleteRange(r *pb.DeleteRangeRequest) error { return requestcheck.CheckDeleteRange(r) }

// CheckTxn returns an error if a transaction is malformed.
func CheckTxn(r *pb.TxnRequest, operationsMax int) error {
	return requestcheck.CheckTxn(r, operationsMax)
}

// TxnReadOnly reports whether all top-level operations of a transaction are ranges.
func TxnReadOnly(r *pb.TxnRequest) bool { return requestcheck.TxnReadOnly(r) }

// TxnSerializable reports whether all operations of a transaction are serializable ranges, so that it needs no
// quorum.
func TxnSerializable(r *pb.TxnRequest) bool { return requestcheck.TxnSerializable(r) }

// CheckRangeStream returns an error unless a range can be read in chunks. As in etcd, the range must have no filters,
// and must either be in key order or have a sort target without a sort order.
func CheckRangeStream(q *pb.RangeRequest) error { return mvcc.CheckRangeStream(q) }
