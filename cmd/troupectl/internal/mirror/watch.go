package mirror

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// These constants limit the watch responses that are buffered while the mirror writes to the destination. Further
// events stay in the source's history until there is space.
const (
	waitingResponsesMax = 1024
	waitingBytesMax     = 8 << 20
)

// watch is one gRPC watch stream on a side's prefix. The mirror does not use clientv3's watcher, which would buffer
// events without limit during an outage of the destination, and would silently resume on a source that has been
// replaced.
type watch struct {
	// responses is closed when the stream has failed, and err is then the reason. The receiver must call release for each
	// response.
	responses chan *pb.WatchResponse
	err       error
	space     *semaphore.Weighted
	asked     chan struct{}
}

// watchFrom starts a watch of this side's prefix at revision. The stream ends when ctx ends.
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

// send sends the request that creates the watch, and then a progress request whenever askProgress is called. It ignores
// errors, because Recv reports them too.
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

// askProgress requests a progress response, which has no events. That response moves the position past the revisions
// that changed only keys outside the prefix.
func (w *watch) askProgress() {
	select {
	case w.asked <- struct{}{}:
	default:
	}
}

// release frees the buffer space of r, so that further responses can be received.
func (w *watch) release(r *pb.WatchResponse) { w.space.Release(weight(r)) }

func weight(r *pb.WatchResponse) int64 { return int64(min(proto.Size(r), waitingBytesMax)) }
