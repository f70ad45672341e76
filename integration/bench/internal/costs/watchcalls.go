package costs

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	streamClients   = 8
	progressWatches = 100
)

func createRequest(i int) *pb.WatchRequest {
	create := &pb.WatchCreateRequest{Key: runner.BulkKey(i), WatchId: int64(i + 1)}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

// converse sends n requests without waiting, and receives as many responses.
func converse(stream pb.Watch_WatchClient, n int, request func(i int) *pb.WatchRequest) error {
	var sender errgroup.Group
	sender.Go(func() (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = stream.Send(request(i))
		}
		return err
	})
	for range n {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.CancelReason != "" {
			return fmt.Errorf("a watch was refused: %s", response.CancelReason)
		}
	}
	return sender.Wait()
}

// withWatches calls use with a new stream that has so many watches of single keys.
func withWatches(ctx context.Context, conn *grpc.ClientConn, watches int, use func(pb.Watch_WatchClient) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	if err := converse(stream, watches, createRequest); err != nil {
		return err
	}
	return use(stream)
}

func createWatches(t *trial) error {
	return t.measureCalls(1, 1, func(ctx context.Context, conn *grpc.ClientConn) error {
		return withWatches(ctx, conn, t.units, func(stream pb.Watch_WatchClient) error {
			return converse(stream, t.units, func(i int) *pb.WatchRequest {
				cancel := &pb.WatchCancelRequest{WatchId: int64(i + 1)}
				return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}
			})
		})
	})
}

func openStreams(t *trial) error {
	return t.measureCalls(streamClients, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		return withWatches(ctx, conn, 1, func(pb.Watch_WatchClient) error { return nil })
	})
}

func askProgress(t *trial) error {
	return t.measureCalls(1, 1, func(ctx context.Context, conn *grpc.ClientConn) error {
		return withWatches(ctx, conn, progressWatches, func(stream pb.Watch_WatchClient) (err error) {
			for i := 0; i < t.units && err == nil; i++ {
				if err = stream.Send(progressRequest); err == nil {
					_, err = stream.Recv()
				}
			}
			return err
		})
	})
}

func catchUp(t *trial) error {
	before, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	if err := t.fill(10 * operationKeys); err != nil {
		return err
	}
	last, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	return t.measureCalls(1, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := rpc.OpenWatchStream(ctx, conn)
		if err != nil {
			return err
		}
		err = stream.Create(runner.BulkPrefix, runner.BulkEnd, before+1)
		for response := (rpc.WatchAnswer{}); err == nil && response.Last < last; {
			response, err = stream.Receive()
		}
		return err
	})
}
