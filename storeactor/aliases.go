package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/requestcheck"
	"troupe/storeactor/internal/schema"
)

// KeyRange is a set of keys: one key, the keys of [From, To), or all keys from From on.
type KeyRange = schema.KeyRange

// Errors of package internal/schema, which documents them.
var (
	ErrCompacted        = schema.ErrCompacted
	ErrFutureRevision   = schema.ErrFutureRevision
	ErrKeyNotFound      = schema.ErrKeyNotFound
	ErrLeaseNotFound    = schema.ErrLeaseNotFound
	ErrLeaseExists      = schema.ErrLeaseExists
	ErrLeaseTTLTooLarge = schema.ErrLeaseTTLTooLarge
	ErrNoSpace          = schema.ErrNoSpace
	ErrCorrupt          = schema.ErrCorrupt
	ErrAuthNotEnabled   = schema.ErrAuthNotEnabled
	ErrAuthUnsupported  = schema.ErrAuthUnsupported
	ErrKeyEmpty         = schema.ErrKeyEmpty
	ErrSortOption       = schema.ErrSortOption
	ErrValueProvided    = schema.ErrValueProvided
	ErrLeaseProvided    = schema.ErrLeaseProvided
	ErrTooManyOps       = schema.ErrTooManyOps
	ErrDuplicateKey     = schema.ErrDuplicateKey
	ErrUnknownEnum      = schema.ErrUnknownEnum
	ErrChunkOrder       = schema.ErrChunkOrder
	ErrChunkFilters     = schema.ErrChunkFilters
	ErrStopped          = schema.ErrStopped
)

// NewKeyRange gives the keys that (key, range_end) means: no range_end is the one key, the single byte 0 is every key
// from key on, anything else ends the range before it.
func NewKeyRange(key, rangeEnd []byte) KeyRange { return schema.NewKeyRange(key, rangeEnd) }

// Types of package internal/modelfile, which documents their fields and methods.
type (
	// ModelStep names a moment inside a commit of the model, for crashes between every pair of writes.
	ModelStep = modelfile.ModelStep
	// ModelOptions makes a model misbehave.
	ModelOptions = modelfile.ModelOptions
)

// Constants of package internal/modelfile.
const (
	// ModelBeforeWrite is before anything of the commit has left the process.
	ModelBeforeWrite = modelfile.ModelBeforeWrite
	// ModelBeforeSync is after the commit was written and before it is durable: a crash may keep or lose it.
	ModelBeforeSync = modelfile.ModelBeforeSync
	// ModelAfterSync is after it became durable and before the committer knows.
	ModelAfterSync = modelfile.ModelAfterSync
	// ModelBeforeCopy is outside of commits: before the copy of a defragmentation takes the place of the file.
	ModelBeforeCopy = modelfile.ModelBeforeCopy
)

// CheckChanges gives ErrDuplicateKey for the operations that etcd refuses because they might change one key twice.
func CheckChanges(ops []*pb.RequestOp) error { return requestcheck.CheckChanges(ops) }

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
