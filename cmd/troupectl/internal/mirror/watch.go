package mirror

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// These bound the responses that wait for the destination. The rest stays in the source's history.
const (
	waitingResponsesMax = 1024
	waitingBytesMax     = 8 << 20
)

// watch is one stream of a side's changes. clientv3's watcher would buffer without bound during an outage of the
// destination, and resume in silence on a source that has been replaced.
type watch struct {
	// responses is closed when the stream has failed with err. The receiver releases each.
	responses chan *pb.WatchResponse
	err       error
	space     *semaphore.Weighted
	asked     chan struct{}
}

// watchFrom starts a stream, which ends with ctx.
func (c *cluster) watchFrom(ctx context.Context, revision int64) *watch {
	w := &watch{
		responses: make(chan *pb.WatchResponse, waitingResponsesMax),
		space:     semaphore.NewWeighted(waitingBytesMax),
		asked:     make(chan struct{}, 1),
	}
	go func() {
		defer close(w.responses)
		// Without WithRequireLeader, a partitioned member would keep the stream open and send nothing.
		w.err = w.receive(clientv3.WithRequireLeader(ctx), c, revision)
	}()
	return w
}

func (w *watch) receive(ctx context.Context, c *cluster, revision int64) error {
	stream, err := pb.NewWatchClient(c.client.ActiveConnection()).Watch(ctx,
		grpc.MaxCallRecvMsgSize(c.env.ResponseBytesMax()))
	if err != nil {
		return err
	}
	go w.send(stream, &pb.WatchCreateRequest{Key: c.first, RangeEnd: c.end, StartRevision: revision})
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := w.space.Acquire(ctx, weight(r)); err != nil {
			return err
		}
		select {
		case w.responses <- r:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// send leaves it to Recv to report a failure.
func (w *watch) send(stream pb.Watch_WatchClient, create *pb.WatchCreateRequest) {
	next := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	for stream.Send(next) == nil {
		select {
		case <-w.asked:
			next = &pb.WatchRequest{RequestUnion: progress}
		case <-stream.Context().Done():
			return
		}
	}
}

// askProgress requests a response without events, which moves the position past changes outside the prefix.
func (w *watch) askProgress() {
	select {
	case w.asked <- struct{}{}:
	default:
	}
}

// release makes space for further responses.
func (w *watch) release(r *pb.WatchResponse) { w.space.Release(weight(r)) }

func weight(r *pb.WatchResponse) int64 { return int64(min(proto.Size(r), waitingBytesMax)) }
