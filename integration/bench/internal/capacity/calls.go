package capacity

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// A list has listKeys values of listValueBytes, like the routes of an API gateway.
	listKeys, listValueBytes = 8900, 900
	listPrefix, listEnd      = "/routes/", "/routes0"
	// slowBytesPerSecond makes a list take 8 s, and slowListLimit is its deadline.
	slowBytesPerSecond = 1_000_000
	slowListLimit      = 30 * time.Second
	// listStarts is the time over which the slow lists begin. It is short enough for all to overlap.
	listStarts = 2 * time.Second
	// nearbyPause separates two lists of the nearby client.
	nearbyPause = 500 * time.Millisecond
)

// prepareCalls sends all puts before it reads any response, as the asynchronous clients of Java and C++ do.
func prepareCalls(t *trial) (step, error) {
	value := make([]byte, rpc.ValueBytes)
	return func(size int) {
		ctx, cancel := context.WithTimeout(t.ctx, bulkLimit)
		defer cancel()
		conn, err := link{}.connect(ctx, t.server.Endpoint())
		if !t.check("connect", err) {
			return
		}
		calls := make([]grpc.ClientStream, 0, size)
		for i := 0; i < size && t.ctx.Err() == nil; i++ {
			t.offered.Add(1)
			call, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Put_FullMethodName, grpc.ForceCodecV2(rpc.RawCodec{}))
			if !t.check("start a put", err) {
				continue
			}
			// RecvMsg reports the reason of a failure.
			_ = call.SendMsg(&pb.PutRequest{Key: fmt.Appendf(nil, "/calls/%08d", i), Value: value})
			calls = append(calls, call)
		}
		for _, call := range calls {
			t.check("put", call.RecvMsg(&rpc.SizedAnswer{}))
		}
	}, nil
}

// prepareLists lets clients on slow links each list all routes once, while a nearby client lists them again and again.
func prepareLists(t *trial) (step, error) {
	key := func(i int) string { return fmt.Sprintf("%s%08d", listPrefix, i) }
	loading := &runner.Trial{Ctx: t.ctx, Server: t.server}
	if err := runner.LoadKeys(loading, listKeys, key, rpc.RandomValue(listValueBytes), nil); err != nil {
		return nil, err
	}
	nearby, err := link{from: nearbyAddress}.connect(t.ctx, t.server.Endpoint())
	if err != nil {
		return nil, err
	}
	return func(size int) {
		ctx, cancel := context.WithCancel(t.ctx)
		var near, far sync.WaitGroup
		near.Go(func() {
			for ctx.Err() == nil {
				t.check("a nearby list", list(t.ctx, nearby, promptLimit))
				sleep(ctx, nearbyPause)
			}
		})
		for i := range size {
			far.Go(func() {
				sleep(ctx, listStarts*time.Duration(i)/time.Duration(size))
				t.offered.Add(1)
				conn, err := link{bytesPerSecond: slowBytesPerSecond}.connect(ctx, t.server.Endpoint())
				if t.check("connect", err) {
					t.check("a slow list", list(ctx, conn, slowListLimit))
				}
			})
		}
		far.Wait()
		cancel()
		near.Wait()
	}, list(t.ctx, nearby, promptLimit)
}

func list(ctx context.Context, conn *grpc.ClientConn, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var response rpc.SizedAnswer
	request := &pb.RangeRequest{Key: []byte(listPrefix), RangeEnd: []byte(listEnd)}
	err := conn.Invoke(ctx, pb.KV_Range_FullMethodName, request, &response, grpc.ForceCodecV2(rpc.RawCodec{}))
	if err == nil && response.Bytes < listKeys*listValueBytes {
		return fmt.Errorf("the list has only %d bytes", response.Bytes)
	}
	return err
}
