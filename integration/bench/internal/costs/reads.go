package costs

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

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

// read makes a Range without decoding its response, which must have at least so many bytes.
func read(ctx context.Context, conn *grpc.ClientConn, request *pb.RangeRequest, least int) error {
	var answer rpc.SizedAnswer
	err := conn.Invoke(ctx, pb.KV_Range_FullMethodName, request, &answer, grpc.ForceCodecV2(rpc.RawCodec{}))
	if err == nil && answer.Bytes < least {
		return fmt.Errorf("a response has %d bytes, want at least %d", answer.Bytes, least)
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
	encode := base64.StdEncoding.EncodeToString
	body := fmt.Appendf(nil, `{"key": %q, "range_end": %q}`,
		encode([]byte(runner.BulkPrefix)), encode([]byte(runner.BulkEnd)))
	return t.measure(func() error {
		for range t.units {
			if err := postRange(t, body); err != nil {
				return err
			}
		}
		return nil
	})
}

func postRange(t *trial, body []byte) error {
	request, err := http.NewRequestWithContext(t.Ctx, http.MethodPost, t.Server.HTTPURL()+"/v3/kv/range",
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	received, err := io.Copy(io.Discard, response.Body)
	if err == nil && received < jsonKeys*jsonValueBytes {
		return fmt.Errorf("%s with %d bytes", response.Status, received)
	}
	return err
}
