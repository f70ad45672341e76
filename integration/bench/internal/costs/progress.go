package costs

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/runner"
)

const (
	progressPerSecond  = 800
	progressPerPut     = 4
	progressValueBytes = 1024
	// progressRetry is when Kubernetes asks again. etcd drops a request while a watch is behind.
	progressRetry = 100 * time.Millisecond
)

var progressRequest = &pb.WatchRequest{
	RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
}

// askProgressBesidePuts does what an API server does to serve consistent reads from its cache: it watches a prefix that
// is being written, and asks how far that watch is. Both servers get the same number of requests and of puts.
func askProgressBesidePuts(t *trial) error {
	asking := runner.Pace{Clients: 1, PerSecond: progressPerSecond, Requests: t.units}
	putting := runner.Pace{Clients: 1, PerSecond: progressPerSecond / progressPerPut,
		Requests: max(t.units/progressPerPut, 1)}
	return t.measure(func() error {
		began := time.Now()
		requests, err := runner.StartProbe(t.Trial, asking, followProgress)
		if err != nil {
			return err
		}
		puts, err := runner.PutProbe(t.Trial, putting, runner.BulkPrefix, progressValueBytes)
		if err != nil {
			requests.Stop(t.Trial)
			return err
		}
		requests.Wait()
		puts.Wait()
		puts.Stop(t.Trial)
		timings := requests.Stop(t.Trial)
		t.setLatencies(meter.Within(timings, began, time.Now()))
		return errors.Join(requests.Err, puts.Err)
	})
}

// followProgress watches the bulk keys. Its request returns with the next progress response.
func followProgress(ctx context.Context, conn *grpc.ClientConn, _ int) (runner.Request, error) {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchCreateRequest{Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd), PrevKv: true}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	if err != nil {
		return nil, err
	}
	created, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	answered := make(chan struct{}, 1)
	ctx, fail := context.WithCancelCause(ctx)
	go func() { fail(receiveProgress(stream, created.Header.Revision, answered)) }()
	return func(context.Context, int) error {
		select {
		case <-answered: // the second response to a request that was repeated
		default:
		}
		for stream.Send(progressRequest) == nil {
			select {
			case <-answered:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(progressRetry):
			}
		}
		<-ctx.Done()
		return context.Cause(ctx)
	}, nil
}

// receiveProgress signals each progress response, until the stream ends. The watch covers all writes, so such a
// response must name the revision of the last event.
func receiveProgress(stream pb.Watch_WatchClient, revision int64, answered chan<- struct{}) error {
	for {
		response, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case len(response.Events) > 0:
			revision = response.Events[len(response.Events)-1].Kv.ModRevision
		case response.Canceled || response.Header.Revision != revision:
			return fmt.Errorf("after the events up to revision %d, the watch has received %v", revision, response)
		default:
			select {
			case answered <- struct{}{}:
			default:
			}
		}
	}
}
