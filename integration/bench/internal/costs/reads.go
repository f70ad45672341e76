package costs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	getClients                   = 100
	spreadKeys, spreadValueBytes = 100_000, 1024
	largeValueBytes              = 1 << 20
	laterMegabytes               = 50
	jsonKeys, jsonValueBytes     = 20_000, 200
)

func bulkKey(i int) string { return string(runner.BulkKey(i)) }

func read(ctx context.Context, conn *grpc.ClientConn, request *pb.RangeRequest, least int) error {
	return invoke(ctx, conn, pb.KV_Range_FullMethodName, request, least)
}

// invoke makes a call without decoding its response, which must have at least so many bytes.
func invoke(ctx context.Context, conn *grpc.ClientConn, method string, request protobuf.Message, least int) error {
	var response rpc.SizedAnswer
	err := conn.Invoke(ctx, method, request, &response, grpc.ForceCodecV2(rpc.RawCodec{}))
	if err == nil && response.Bytes < least {
		return fmt.Errorf("a response has %d bytes, want at least %d", response.Bytes, least)
	}
	return err
}

// list is the size in MB of a list that one client repeats.
type list int

func (l list) run(t *trial) error {
	if err := runner.LoadBulk(t.Trial, int(l)*keysPerMegabyte); err != nil {
		return err
	}
	request := &pb.RangeRequest{Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd)}
	return t.measureCalls(1, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		return read(ctx, conn, request, int(l)*int(meter.Megabyte))
	})
}

func getSpread(t *trial) error {
	keys := t.Count(spreadKeys, 1)
	if err := runner.LoadKeys(t.Trial, keys, bulkKey, rpc.RandomValue(spreadValueBytes), nil); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(keys)
	var calls atomic.Int64
	return t.measureCalls(getClients, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		key := runner.BulkKey(order[int(calls.Add(1))%keys])
		return read(ctx, conn, &pb.RangeRequest{Key: key}, spreadValueBytes)
	})
}

// getLarge reads a value that later writes have pushed out of a small cache.
func getLarge(t *trial) error {
	key := func(int) string { return "large" }
	if err := runner.LoadKeys(t.Trial, 1, key, rpc.RandomValue(largeValueBytes), nil); err != nil {
		return err
	}
	if err := runner.LoadBulk(t.Trial, laterMegabytes*keysPerMegabyte); err != nil {
		return err
	}
	return t.measureCalls(getClients, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		return read(ctx, conn, &pb.RangeRequest{Key: []byte(key(0))}, largeValueBytes)
	})
}

func listJSON(t *trial) error {
	if err := runner.LoadKeys(t.Trial, jsonKeys, bulkKey, rpc.RandomValue(jsonValueBytes), nil); err != nil {
		return err
	}
	return t.measureJSON("kv/range", jsonKeys*jsonValueBytes,
		&pb.RangeRequest{Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd)})
}
