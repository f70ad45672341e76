package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/mvcc"
)

// Constants of the internal packages mvcc and keyspace.
const (
	// QuotaBytesDefault is the size of the file above which writes are refused when the operator names none.
	QuotaBytesDefault = mvcc.QuotaBytesDefault
	// KeyspaceDepthMax and KeyspaceTopMax bound a report on the keys: more rows are a list that nobody reads, and each
	// level of depth may hold one prefix of the length of a key.
	KeyspaceDepthMax = keyspace.DepthMax
	KeyspaceTopMax   = keyspace.TopMax
)

// QuotaCost estimates how many bytes a request adds to the file: PutCost, TxnCost, LeaseCost, otherwise 0.
func QuotaCost(r *pb.InternalRaftRequest) int { return mvcc.QuotaCost(r) }

// PutCost is 256 bytes and those of key and value.
func PutCost(r *pb.PutRequest) int { return mvcc.PutCost(r) }

// TxnCost is the cost of the puts in the dearer branch, nested ones too; 0 if nothing in it puts.
func TxnCost(r *pb.TxnRequest) int { return mvcc.TxnCost(r) }
