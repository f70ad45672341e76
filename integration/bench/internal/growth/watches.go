package growth

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/runner"
)

const (
	rangeKeys = 1100
	// changesPerRange are written elsewhere, so that the history grows with the ranges.
	changesPerRange = 1000
)

func busyKey(n, i int) string { return "/busy" + nameOf(n, i%versionedKeys) }

func fillRanges(t *runner.Trial, n int) error {
	key := func(i int) string { return fmt.Sprint(nameOf(n, i/rangeKeys), "/", i) }
	if err := write(t, n*rangeKeys, key); err != nil {
		return err
	}
	return write(t, n*changesPerRange, func(i int) string { return busyKey(n, i) })
}

func resumeRanges(t *runner.Trial, n int) error {
	return t.WithConn(func(conn *grpc.ClientConn) error {
		busy, err := pb.NewKVClient(conn).Range(t.Ctx, &pb.RangeRequest{Key: []byte(busyKey(n, 0))})
		if err != nil {
			return err
		}
		return watchEach(t, conn, n, busy.Kvs[0].CreateRevision)
	})
}

func notifyWatchers(t *runner.Trial, n int) error {
	return t.WithConn(func(conn *grpc.ClientConn) error { return watchEach(t, conn, n, 0) })
}

// watchEach watches n ranges from a revision, writes a key in each, and waits for those events.
func watchEach(t *runner.Trial, conn *grpc.ClientConn, n int, from int64) error {
	group, ctx := errgroup.WithContext(t.Ctx)
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	group.Go(func() error {
		for i := range n {
			create := &pb.WatchCreateRequest{Key: []byte(nameOf(n, i)), RangeEnd: []byte(nameOf(n, i+1)), StartRevision: from}
			request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
			if err := stream.Send(request); err != nil {
				return err
			}
		}
		return nil
	})
	group.Go(func() error {
		if err := receive(stream, n, 0); err != nil {
			return err
		}
		group.Go(func() error { return write(t, n, func(i int) string { return nameOf(n, i) }) })
		return receive(stream, n, 1)
	})
	return group.Wait()
}

// receive reads responses that must each have that many events.
func receive(stream pb.Watch_WatchClient, responses, events int) error {
	for range responses {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		if r.Canceled || len(r.Events) != events {
			return fmt.Errorf("watch %d: %d events instead of %d %s", r.WatchId, len(r.Events), events, r.CancelReason)
		}
	}
	return nil
}
