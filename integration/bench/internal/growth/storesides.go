package growth

import (
	"context"
	"fmt"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// The loads for the store's thresholds. Each has a member of its own, so all use the same keys.
const (
	sideKeys    = 8000
	listedKeys  = 50_000
	queuedKeys  = 3000
	manyClients = 64
	// itemsEnd follows all keys that item returns.
	itemsEnd = "/1"
)

func item(i int) string { return nameOf(0, i) }

// callKV makes a call so many times from several clients.
func callKV(t *runner.Trial, clients, times int, call func(context.Context, pb.KVClient, int) error) error {
	return rpc.Parallel(t.Ctx, t.Server, clients, times, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		return call(ctx, pb.NewKVClient(conn), i)
	})
}

// readAll repeats a range over all items, which must count that many keys.
func readAll(t *runner.Trial, times, keys int, q *pb.RangeRequest) error {
	q.Key = []byte(item(0))
	q.RangeEnd = []byte(itemsEnd)
	return callKV(t, manyClients, times, func(ctx context.Context, kv pb.KVClient, _ int) error {
		return readCounted(ctx, kv, q, keys)
	})
}

func readCounted(ctx context.Context, kv pb.KVClient, q *pb.RangeRequest, keys int) error {
	r, err := kv.Range(ctx, q)
	if err == nil && r.Count != int64(keys) {
		return fmt.Errorf("a range counts %d keys instead of %d", r.Count, keys)
	}
	return err
}

// list reads all items at a revision, page by page, so many times.
func list(t *runner.Trial, times, keys int, revision int64) error {
	const limit = 200
	pages := keys / limit
	return callKV(t, 1, times*pages, func(ctx context.Context, kv pb.KVClient, page int) error {
		first := page % pages * limit
		q := &pb.RangeRequest{Key: []byte(item(first)), RangeEnd: []byte(itemsEnd), Limit: limit, Revision: revision}
		return readCounted(ctx, kv, q, keys-first)
	})
}

func fillKeys(t *runner.Trial, n int) error { return write(t, n, item) }

func fillVersions(t *runner.Trial, n int) error {
	return write(t, n*sideKeys, func(i int) string { return item(i % sideKeys) })
}

func listVersions(t *runner.Trial, n int) error {
	if err := fillVersions(t, n); err != nil {
		return err
	}
	return list(t, 10, sideKeys, 0)
}

func deleteVersions(t *runner.Trial, _ int) error {
	return callKV(t, 1, 1, func(ctx context.Context, kv pb.KVClient, _ int) error {
		_, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(item(0)), RangeEnd: []byte(itemsEnd)})
		return err
	})
}

func countRange(t *runner.Trial, n int) error {
	return readAll(t, 5000, n, &pb.RangeRequest{CountOnly: true})
}

// listedRevision is the figure in which fillAndGoOn leaves the revision to list.
const listedRevision = "listed revision"

// fillAndGoOn restarts the member between the items and the n new keys, so that only those are in the count log.
func fillAndGoOn(t *runner.Trial, n int) error {
	if err := fillKeys(t, listedKeys); err != nil {
		return err
	}
	if err := restart(t, n); err != nil {
		return err
	}
	revision, err := runner.Revision(t)
	if err != nil {
		return err
	}
	t.Set(listedRevision, float64(revision))
	return write(t, n, func(i int) string { return nameOf(1, i) })
}

func listThePast(t *runner.Trial, _ int) error {
	return list(t, 2, listedKeys, int64(t.Values[listedRevision]))
}

func fillQueue(t *runner.Trial, _ int) error {
	const stride = 1009 // a prime, so that the order of the keys is not that of their revisions
	return runner.LoadRevisions(t, queuedKeys, func(i int) string { return item(i * stride % queuedKeys) }, nil)
}

func readOldest(t *runner.Trial, n int) error {
	q := &pb.RangeRequest{Limit: int64(n), SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND}
	return readAll(t, 200, queuedKeys, q)
}

func putInTransactions(t *runner.Trial, n int) error {
	return callKV(t, manyClients, 2000, func(ctx context.Context, kv pb.KVClient, i int) error {
		txn := &pb.TxnRequest{}
		for op := range n {
			txn.Success = append(txn.Success, rpc.PutOp([]byte(item(i*n+op)), nil))
		}
		_, err := kv.Txn(ctx, txn)
		return err
	})
}

func bulkKeys(megabytes int) int { return megabytes * meter.Megabyte / runner.BulkValueBytes }

func fillMegabytes(t *runner.Trial, n int) error {
	return runner.LoadKeys(t, bulkKeys(n), item, rpc.RandomValue(runner.BulkValueBytes), nil)
}

func listMegabytes(t *runner.Trial, n int) error { return list(t, 3, bulkKeys(n), 0) }

func compactOften(t *runner.Trial, _ int) error {
	return callKV(t, 1, 10, func(ctx context.Context, kv pb.KVClient, i int) error {
		r, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(item(i))})
		if err != nil {
			return err
		}
		return rpc.Compact(ctx, kv, r.Header.Revision)
	})
}

func restart(t *runner.Trial, _ int) error {
	if err := runner.StopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	return t.Server.Run()
}
