package growth

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// The loads for the watches' thresholds.
const (
	fewRanges   = 50
	sideStreams = 20
)

func fillFewRanges(t *runner.Trial, keys int) error { return fillRangesOf(t, fewRanges, keys) }
func resumeFewRanges(t *runner.Trial, _ int) error  { return resumeRanges(t, fewRanges) }

func notifyOften(t *runner.Trial, n int) error {
	for range 10 {
		if err := notifyWatchers(t, n); err != nil {
			return err
		}
	}
	return nil
}

// watchItems opens a stream with one watch of all items.
func watchItems(ctx context.Context, conn *grpc.ClientConn, from int64) (*rpc.WatchStream, error) {
	stream, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return nil, err
	}
	if err := stream.Create(item(0), itemsEnd, from); err != nil {
		return nil, err
	}
	_, err = stream.Receive()
	return stream, err
}

func readThrough(stream *rpc.WatchStream, revision int64) error {
	for {
		answer, err := stream.Receive()
		if err != nil || answer.Last >= revision {
			return err
		}
		if answer.Canceled {
			return fmt.Errorf("the watch was canceled before revision %d", revision)
		}
	}
}

// passValues writes one value at a time, so that each event has a response of its own.
func passValues(t *runner.Trial, bytes int) error {
	const keys = 400
	value := rpc.RandomValue(bytes)
	return t.WithConn(func(conn *grpc.ClientConn) error {
		stream, err := watchItems(t.Ctx, conn, 0)
		if err != nil {
			return err
		}
		kv := pb.NewKVClient(conn)
		for i := range keys {
			key := []byte(item(i))
			put, err := kv.Put(t.Ctx, &pb.PutRequest{Key: key, Value: value})
			if err != nil {
				return err
			}
			if err := readThrough(stream, put.Header.Revision); err != nil {
				return err
			}
			if err := readCounted(t.Ctx, kv, &pb.RangeRequest{Key: key}, 1); err != nil {
				return err
			}
		}
		return list(t, 40, keys, 0)
	})
}

func readLate(t *runner.Trial, megabytes int) error {
	conn, err := grpc.NewClient("passthrough:///"+t.Server.Endpoint(),
		grpc.WithTransportCredentials(t.Server.Credentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(16<<20))
	if err != nil {
		return err
	}
	defer conn.Close()
	streams := make([]*rpc.WatchStream, sideStreams)
	for i := range streams {
		if streams[i], err = watchItems(t.Ctx, conn, 0); err != nil {
			return err
		}
	}
	keys := bulkKeys(megabytes)
	if err := runner.LoadRevisions(t, keys, item, rpc.RandomValue(runner.BulkValueBytes)); err != nil {
		return err
	}
	var group errgroup.Group
	for _, stream := range streams {
		group.Go(func() error { return readThrough(stream, int64(keys+1)) })
	}
	return group.Wait()
}

func rereadHistory(t *runner.Trial, _ int) error {
	last, err := runner.Revision(t)
	if err != nil {
		return err
	}
	return rpc.Parallel(t.Ctx, t.Server, 1, sideStreams, func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		stream, err := watchItems(ctx, conn, 1)
		if err != nil {
			return err
		}
		return readThrough(stream, last)
	})
}
