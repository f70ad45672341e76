package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// watchWindowBytes is the receive window of a watch. A fixed one spares the pings that estimate bandwidth.
const watchWindowBytes = 16 << 20

// quietResource is watched and read but never written, so only a progress notification can finish its reads.
var quietResource = &resource{prefix: "/registry/configmaps/", watched: true}

// watch is one API server's watch of a resource, and the reads that wait for it.
type watch struct {
	traffic  *traffic
	resource *resource
	member   *harness.Server
	cache    *cache
	conn     *grpc.ClientConn
	stream   grpc.ClientStream
	received atomic.Int64
	// deliveries has an item for each response, if the traffic is saturating. It belongs to receive.
	deliveries []reached
}

// watches are those of all API servers.
type watches struct {
	all    []*watch
	cancel context.CancelFunc
	// readers end after the traffic's last read, and streams only with cancel.
	readers, streams sync.WaitGroup
}

// startWatches spreads the API servers over the members, and returns once all their watches are created. These start
// after a revision, or now if that is 0. Reads fall due from this call on, evenly spread over the watches.
func (f *traffic) startWatches(ctx context.Context, members runner.Cluster, after int64) (*watches, error) {
	ctx, cancel := context.WithCancel(ctx)
	ws := &watches{cancel: cancel}
	for server := range f.apiServers {
		for _, r := range f.watchedResources() {
			ws.all = append(ws.all, &watch{traffic: f, resource: r, member: members[server%len(members)], cache: newCache()})
		}
	}
	begin := time.Now()
	var opening errgroup.Group
	for i, w := range ws.all {
		opening.Go(func() error {
			if err := w.open(ctx, after); err != nil {
				return fmt.Errorf("watch %s: %w", w.resource.prefix, err)
			}
			firstRead := begin.Add(readPeriod * time.Duration(i) / time.Duration(len(ws.all)))
			ws.streams.Go(func() { w.receive(ctx) })
			ws.streams.Go(func() { w.cache.requestProgress(ctx, w.requestProgress) })
			ws.readers.Go(func() { w.scheduleReads(ctx, firstRead) })
			return nil
		})
	}
	return ws, opening.Wait()
}

func (f *traffic) watchedResources() []*resource {
	watched := []*resource{quietResource}
	for _, one := range f.feeds {
		if one.watched {
			watched = append(watched, one.resource)
		}
	}
	return watched
}

func (ws *watches) close() {
	ws.cancel()
	ws.readers.Wait()
	ws.streams.Wait()
	for _, w := range ws.all {
		if w.conn != nil {
			_ = w.conn.Close() // fails only if it is closed already
		}
	}
}

// open connects and creates the watch. Like that of Kubernetes 1.38, it asks for no previous values by default.
func (w *watch) open(ctx context.Context, after int64) (err error) {
	w.conn, err = grpc.NewClient("passthrough:///"+w.member.Endpoint(),
		grpc.WithTransportCredentials(w.member.Credentials()),
		grpc.WithStaticStreamWindowSize(watchWindowBytes), grpc.WithStaticConnWindowSize(watchWindowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	if err != nil {
		return err
	}
	opened, err := rpc.OpenWatchStream(ctx, w.conn)
	if err != nil {
		return err
	}
	w.stream = opened.Stream
	create := &pb.WatchCreateRequest{
		Key: []byte(w.resource.prefix), RangeEnd: []byte(w.resource.rangeEnd()), ProgressNotify: true,
		PrevKv: w.traffic.previousValues,
	}
	if after > 0 {
		create.StartRevision = after + 1
	}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := w.stream.SendMsg(request); err != nil {
		return err
	}
	var response watchResponse
	if err := w.stream.RecvMsg(&response); err != nil {
		return err
	}
	if !response.created {
		return errors.New("the first response does not confirm the watch")
	}
	if after == 0 {
		after = response.revision
	}
	w.cache.advance(after)
	return nil
}

// receive follows the watch until it ends. The events that it misses after that count as lost.
func (w *watch) receive(ctx context.Context) {
	var response watchResponse
	for {
		if err := w.stream.RecvMsg(&response); err != nil {
			if ctx.Err() == nil {
				w.traffic.watchFailure.CompareAndSwap(nil, &err)
				w.traffic.watchesEnded.Add(1)
			}
			return
		}
		w.traffic.lags.add(response.lags...)
		w.received.Add(int64(len(response.lags)))
		w.cache.advance(response.revision)
		if w.traffic.saturating {
			w.deliveries = append(w.deliveries, reached{response.revision, time.Now()})
		}
	}
}

func (w *watch) requestProgress() {
	progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	_ = w.stream.SendMsg(&pb.WatchRequest{RequestUnion: progress}) // receive reports why a stream has ended
}
