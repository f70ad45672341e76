package costs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// operationKeys is the number of keys that an operation on a range or a lease works on.
	operationKeys = 5000
	txnOperations = 120
	longLease     = 3600
)

// operations are calls that no main workload has.
var operations = []load{
	{name: "op-json-txn", unit: "a JSON transaction of 120 gets", units: 300, run: getInJSONTxn},
	{name: "op-revoke", unit: "revoking a lease of 5,000 keys", units: 10, run: revokeLeases},
	{name: "op-old-keys", unit: "5,000 keys without values at an old revision", units: 100, run: listOldKeys},
	{name: "op-watch", unit: "creating and cancelling a watch", units: 10_000, run: createWatches},
	{name: "op-watch-stream", unit: "a new watch stream", units: 4000, run: openStreams},
	{name: "op-metrics", unit: "`/metrics`", units: 100, run: scrapeMetrics},
	{name: "op-hashkv", unit: "HashKV of 100,000 versions", units: 20, run: hashKV},
	{name: "op-catch-up", unit: "catching up on 50,000 events", units: 5, run: catchUp},
	{name: "op-progress", unit: "a progress request for 100 watches", units: 4000, run: askProgress},
	{name: "op-delete", unit: "deleting 5,000 keys", units: 10, run: deleteRanges},
	{name: "op-delete-nothing", unit: "a transaction of 120 empty deletions", units: 300, run: deleteNothing},
	{name: "op-lease-keys", unit: "a lease's 5,000 keys", units: 300, run: leaseKeys{}.run},
	{name: "op-json-lease-keys", unit: "the same on JSON", units: 100, run: leaseKeys{json: true}.run},
	{name: "op-json-put", unit: "a JSON put of 100 kB", units: 100, run: putJSON},
	{name: "op-hash", unit: "Hash of 100,000 versions", units: 20, run: hash},
}

// fill writes so many versions of the first operationKeys bulk keys.
func (t *trial) fill(versions int) error {
	key := func(i int) string { return bulkKey(i % operationKeys) }
	return runner.LoadKeys(t.Trial, versions, key, rpc.RandomValue(rpc.ValueBytes), nil)
}

// fillSets writes operationKeys new keys for each of so many sets. If leased, each set has its number + 1 as its lease.
func (t *trial) fillSets(sets int, leased bool) error {
	var leaseOf func(int) int64
	if leased {
		leaseOf = func(i int) int64 { return int64(i/operationKeys + 1) }
		err := rpc.Parallel(t.Ctx, t.Server, 1, sets, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(i + 1), TTL: longLease})
			return err
		})
		if err != nil {
			return err
		}
	}
	return runner.LoadKeys(t.Trial, sets*operationKeys, bulkKey, rpc.RandomValue(rpc.ValueBytes), leaseOf)
}

// measureRequests makes one call for each unit, in turn. It decodes no response, but requires its size.
func (t *trial) measureRequests(method string, least int, request func(i int) protobuf.Message) error {
	return t.measure(func() error {
		return rpc.Parallel(t.Ctx, t.Server, 1, t.units, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			return invoke(ctx, conn, method, request(i), least)
		})
	})
}

func (t *trial) measureRequest(method string, least int, request protobuf.Message) error {
	return t.measureRequests(method, least, func(int) protobuf.Message { return request })
}

// measureJSON is measureRequest on JSON.
func (t *trial) measureJSON(path string, least int, request protobuf.Message) error {
	body, err := protojson.Marshal(request)
	if err != nil {
		return err
	}
	return t.measureHTTP(http.MethodPost, "/v3/"+path, least, body)
}

func (t *trial) measureHTTP(method, path string, least int, body []byte) error {
	return t.measure(func() error {
		for range t.units {
			if err := t.exchange(method, path, least, body); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *trial) exchange(method, path string, least int, body []byte) error {
	request, err := http.NewRequestWithContext(t.Ctx, method, t.Server.HTTPURL()+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	received, err := io.Copy(io.Discard, response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || received < int64(least)) {
		return fmt.Errorf("%s: %s with %d bytes", path, response.Status, received)
	}
	return err
}

func getInJSONTxn(t *trial) error {
	if err := t.fill(operationKeys); err != nil {
		return err
	}
	txn := new(pb.TxnRequest)
	for i := range txnOperations {
		get := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: runner.BulkKey(i * 37)}}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: get})
	}
	return t.measureJSON("kv/txn", txnOperations*rpc.ValueBytes, txn)
}

func revokeLeases(t *trial) error {
	if err := t.fillSets(t.units, true); err != nil {
		return err
	}
	return t.measureRequests(pb.Lease_LeaseRevoke_FullMethodName, 0, func(i int) protobuf.Message {
		return &pb.LeaseRevokeRequest{ID: int64(i + 1)}
	})
}

func listOldKeys(t *trial) error {
	if err := t.fill(operationKeys); err != nil {
		return err
	}
	old, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	if err := t.fill(operationKeys); err != nil {
		return err
	}
	return t.measureRequest(pb.KV_Range_FullMethodName, operationKeys*len(bulkKey(0)), &pb.RangeRequest{
		Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd), KeysOnly: true, Revision: old})
}

func scrapeMetrics(t *trial) error { return t.measureHTTP(http.MethodGet, "/metrics", 10_000, nil) }

// hashKV asks for another revision each time, since a hash may be cached.
func hashKV(t *trial) error {
	if err := t.fill(20 * operationKeys); err != nil {
		return err
	}
	revision, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	return t.measureRequests(pb.Maintenance_HashKV_FullMethodName, 0, func(i int) protobuf.Message {
		return &pb.HashKVRequest{Revision: revision - int64(i)}
	})
}

func hash(t *trial) error {
	if err := t.fill(20 * operationKeys); err != nil {
		return err
	}
	return t.measureRequest(pb.Maintenance_Hash_FullMethodName, 0, &pb.HashRequest{})
}

func deleteRanges(t *trial) error {
	if err := t.fillSets(t.units, false); err != nil {
		return err
	}
	return t.measureRequests(pb.KV_DeleteRange_FullMethodName, 0, func(i int) protobuf.Message {
		first := i * operationKeys
		return &pb.DeleteRangeRequest{Key: runner.BulkKey(first), RangeEnd: runner.BulkKey(first + operationKeys)}
	})
}

func deleteNothing(t *trial) error {
	if err := t.fill(operationKeys); err != nil {
		return err
	}
	txn := new(pb.TxnRequest)
	for i := operationKeys; i < operationKeys+txnOperations; i++ {
		none := &pb.DeleteRangeRequest{Key: runner.BulkKey(i), RangeEnd: runner.BulkKey(i + 1)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: none}})
	}
	return t.measureRequest(pb.KV_Txn_FullMethodName, txnOperations, txn)
}

type leaseKeys struct{ json bool }

func (l leaseKeys) run(t *trial) error {
	if err := t.fillSets(1, true); err != nil {
		return err
	}
	request, least := &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}, operationKeys*len(bulkKey(0))
	if l.json {
		return t.measureJSON("lease/timetolive", least, request)
	}
	return t.measureRequest(pb.Lease_LeaseTimeToLive_FullMethodName, least, request)
}

func putJSON(t *trial) error {
	return t.measureJSON("kv/put", 0, &pb.PutRequest{Key: []byte("large"), Value: rpc.RandomValue(100_000)})
}
