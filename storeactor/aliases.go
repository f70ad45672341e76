package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/caretaker"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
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
	ErrAnswerTooLarge   = schema.ErrAnswerTooLarge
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

// Types of the internal packages mvcc, codec, keyspace and dbread, which document their fields and methods.
type (
	// Alarm is one raised alarm: which member, which kind.
	Alarm = codec.Alarm
	// KeyspaceQuery asks which prefixes take the space.
	KeyspaceQuery = keyspace.Query
	// PrefixUse is what the keys of one prefix take.
	PrefixUse = keyspace.PrefixUse
	// Keyspace is a report of which prefixes take the space.
	Keyspace = keyspace.Report
	// PrefixQuota limits what the keys of a prefix may take, history included.
	PrefixQuota = keyspace.PrefixQuota
	// PrefixQuotaUse is such a quota and its use.
	PrefixQuotaUse = keyspace.PrefixQuotaUse
	// RangeChunk is a piece of a range that is read bit by bit at one revision.
	RangeChunk = mvcc.RangeChunk
	// SnapshotInfo is what a database says about itself.
	SnapshotInfo = dbread.SnapshotInfo
	// DatabaseInfo describes a database that passed its checks.
	DatabaseInfo = dbread.DatabaseInfo
	// State is everything a reader may need of the store at one applied index.
	State = mvcc.State
	// View reads one published state.
	View = mvcc.View
)

// Constants of the internal packages mvcc and keyspace.
const (
	// LeaseTTLMax is the longest time to live that a lease may be granted, in seconds.
	LeaseTTLMax = mvcc.LeaseTTLMax
	// QuotaBytesDefault is the size of the file above which writes are refused when the operator names none.
	QuotaBytesDefault = mvcc.QuotaBytesDefault
	// LeaseCost is what a lease is estimated to add to the file.
	LeaseCost = mvcc.LeaseCost
	// KeyspaceDepthMax and KeyspaceTopMax bound a report on the keys: more rows are a list that nobody reads, and each
	// level of depth may hold one prefix of the length of a key.
	KeyspaceDepthMax = keyspace.DepthMax
	KeyspaceTopMax   = keyspace.TopMax
)

// EncodeAlarms gives the body, without header, of an AlarmResponse that lists the alarms of the type; NONE lists all.
func EncodeAlarms(alarms []Alarm, kind pb.AlarmType) []byte { return codec.EncodeAlarms(alarms, kind) }

// QuotaCost estimates how many bytes a request adds to the file: PutCost, TxnCost, LeaseCost, otherwise 0.
func QuotaCost(r *pb.InternalRaftRequest) int { return mvcc.QuotaCost(r) }

// PutCost is 256 bytes and those of key and value.
func PutCost(r *pb.PutRequest) int { return mvcc.PutCost(r) }

// TxnCost is the cost of the puts in the dearer branch, nested ones too; 0 if nothing in it puts.
func TxnCost(r *pb.TxnRequest) int { return mvcc.TxnCost(r) }

// CheckRangeStream says whether a range can be read in chunks: only in key order, or sorted within each chunk when it
// names a target without an order, as etcd has it, and without filters.
func CheckRangeStream(q *pb.RangeRequest) error { return mvcc.CheckRangeStream(q) }

// InspectSnapshot checks a database received from a peer, without changing it.
func InspectSnapshot(path string) (SnapshotInfo, error) { return dbread.InspectSnapshot(path) }

// Types of package internal/backend, which documents their fields and methods.
type (
	// PeerSnapshot is the database for a follower: raw bbolt pages, without the checksum that ends a backup.
	PeerSnapshot = backend.PeerSnapshot
	// HashResult is the answer to HashKV.
	HashResult = backend.HashResult
	// FileStatus is what the backend tells of the disk under the file.
	FileStatus = backend.FileStatus
	// CommitLog is the log as the store needs it; raftactor's client implements it.
	CommitLog = backend.CommitLog
	// Snapshot is the whole database as of one commit, in the format that etcd and its tools open.
	Snapshot = backend.Snapshot
)

// Constants of package internal/backend.
const (
	// SnapshotsOpenMax bounds the snapshots that wait, are being made, or are being downloaded: each may take as much
	// disk as the database.
	SnapshotsOpenMax = backend.SnapshotsOpenMax
)

// Errors of package internal/backend, which documents them.
var (
	ErrDefragmentationsWaiting = backend.ErrDefragmentationsWaiting
	ErrSnapshotsOpen           = backend.ErrSnapshotsOpen
	ErrHashesWaiting           = backend.ErrHashesWaiting
)

// RemoveLeftovers removes from the directory of the file what a crash has left there: half-received snapshots (tmp*)
// and half-made copies of a defragmentation (db.tmp*).
func RemoveLeftovers(directory string) (removed []string, err error) {
	return backend.RemoveLeftovers(directory)
}

// Types of package internal/caretaker, which documents their fields and methods.
type (
	// Retention is how much history is kept before it is compacted without being asked.
	Retention = caretaker.Retention
	// RetentionFile keeps the ages of revisions across restarts.
	RetentionFile = caretaker.RetentionFile
	// CareConfig says what a caretaker does.
	CareConfig = caretaker.CareConfig
	// Proposer is the log as the caretaker needs it; raftactor's client implements it.
	Proposer = caretaker.Proposer
	// Caretaker is the running caretaker.
	Caretaker = caretaker.Caretaker
)
