package runner

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
)

// Loading must be quick: the figures are about what comes after it.
const (
	// LoadClients is the number of requests that are out at the same time while loading.
	LoadClients = 400
	// loadBytes is how much is out at the same time: servers refuse more than they want to hold.
	loadBytes = 8 << 20
	// txnOps is the number of puts in one transaction, below both servers' limit of 128.
	txnOps = 100
	// txnBytes ends a transaction earlier when its values are large; both servers refuse requests of 1.5 MiB.
	txnBytes = 1 << 20
	// The keys of LoadBulk, and the size of their values.
	BulkPrefix     = "snapshot/"
	BulkEnd        = "snapshot0"
	BulkValueBytes = 10_000
	// bulkTxnOps keeps raft entries small: etcd holds thousands of them in memory and in its WAL, whatever their size.
	bulkTxnOps = 10
)

// LoadRevisions makes n revisions of one put each.
func LoadRevisions(t *Trial, n int, key func(i int) string, value []byte) error {
	return rpc.Parallel(t.Ctx, t.Server, LoadClients, n, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key(i)), Value: value})
		return err
	})
}

// LoadKeys writes n keys in as few transactions as the limits allow. The lease may be nil.
func LoadKeys(t *Trial, n int, key func(i int) string, value []byte, lease func(i int) int64) error {
	per := max(min(txnOps, txnBytes/max(len(value), 1)), 1)
	clients := max(min(LoadClients, loadBytes/(per*len(value)+1)), 1)
	work := func(ctx context.Context, conn *grpc.ClientConn, batch int) error {
		txn := &pb.TxnRequest{}
		for i := batch * per; i < min((batch+1)*per, n); i++ {
			put := &pb.PutRequest{Key: []byte(key(i)), Value: value}
			if lease != nil {
				put.Lease = lease(i)
			}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		_, err := pb.NewKVClient(conn).Txn(ctx, txn)
		return err
	}
	return rpc.Parallel(t.Ctx, t.Server, clients, (n+per-1)/per, work)
}

// BulkKey returns the key that LoadBulk writes at index i.
func BulkKey(i int) []byte { return fmt.Appendf(nil, "%s%08d", BulkPrefix, i) }

// LoadBulk writes keys with values of 10 KB.
func LoadBulk(t *Trial, keys int) error {
	value := rpc.RandomValue(BulkValueBytes)
	clients, txns := loadBytes/(bulkTxnOps*len(value)), (keys+bulkTxnOps-1)/bulkTxnOps
	return rpc.Parallel(t.Ctx, t.Server, clients, txns, func(ctx context.Context, conn *grpc.ClientConn, n int) error {
		txn := &pb.TxnRequest{}
		for i := n * bulkTxnOps; i < min((n+1)*bulkTxnOps, keys); i++ {
			txn.Success = append(txn.Success, rpc.PutOp(BulkKey(i), value))
		}
		_, err := pb.NewKVClient(conn).Txn(ctx, txn)
		return err
	})
}
