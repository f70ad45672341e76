package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/requestcheck"
	"troupe/storeactor/internal/schema"
)

// KeyRange is a set of keys: one key, the keys of [From, To), or all keys from From on.
type KeyRange = schema.KeyRange

// NewKeyRange gives the keys that (key, range_end) means: no range_end is the one key, the single byte 0 is every key
// from key on, anything else ends the range before it.
func NewKeyRange(key, rangeEnd []byte) KeyRange { return schema.NewKeyRange(key, rangeEnd) }

// CheckRange says what is wrong with the form of a range: ErrKeyEmpty or ErrSortOption.
func CheckRange(r *pb.RangeRequest) error { return requestcheck.CheckRange(r) }

// CheckPut says what is wrong with the form of a put: ErrKeyEmpty, ErrValueProvided or ErrLeaseProvided.
func CheckPut(r *pb.PutRequest) error { return requestcheck.CheckPut(r) }

// CheckDeleteRange says what is wrong with the form of a deletion: ErrKeyEmpty.
func CheckDeleteRange(r *pb.DeleteRangeRequest) error { return requestcheck.CheckDeleteRange(r) }

// CheckTxn says what is wrong with the form of a txn.
func CheckTxn(r *pb.TxnRequest, operationsMax int) error {
	return requestcheck.CheckTxn(r, operationsMax)
}

// TxnReadOnly reports whether a txn consists of ranges alone at its top level.
func TxnReadOnly(r *pb.TxnRequest) bool { return requestcheck.TxnReadOnly(r) }

// TxnSerializable reports whether a txn consists of serializable ranges alone, so that it needs no quorum.
func TxnSerializable(r *pb.TxnRequest) bool { return requestcheck.TxnSerializable(r) }

// CheckRangeStream says whether a range can be read in chunks: as in etcd, only without filters, and in key order or
// with a sort target and no order.
func CheckRangeStream(q *pb.RangeRequest) error { return mvcc.CheckRangeStream(q) }
