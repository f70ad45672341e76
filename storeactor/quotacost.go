package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/mvcc"
)

// Constants of the internal packages mvcc and keyspace.
const (
	// QuotaBytesDefault is the size of the database above which writes are rejected if the operator sets no quota.
	QuotaBytesDefault = mvcc.QuotaBytesDefault
	// KeyspaceDepthMax and KeyspaceTopMax bound the depth and the number of rows of a Keyspace report. Nobody would read
	// more rows, and each level of depth may hold a prefix that is as long as a key.
	KeyspaceDepthMax = keyspace.DepthMax
	KeyspaceTopMax   = keyspace.TopMax
)

// QuotaCost estimates how many bytes a request adds to the database. That is PutCost for a put, TxnCost for a
// transaction, a fixed cost for a lease grant, and 0 for any other request.
func QuotaCost(r *pb.InternalRaftRequest) int { return mvcc.QuotaCost(r) }

// PutCost returns the size of the put's key and value, plus 256 bytes.
func PutCost(r *pb.PutRequest) int { return mvcc.PutCost(r) }

// TxnCost returns the cost of the puts in the more expensive branch of a transaction, including nested transactions.
// It is 0 if the transaction has no put.
func TxnCost(r *pb.TxnRequest) int { return mvcc.TxnCost(r) }
