package kubernetes

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/rpc"
)

const fieldKVValue = 5

// watch is one API server's watch of a resource.
type watch struct {
	lags     *recorder
	received atomic.Int64
	// started gets the outcome of the watch's creation.
	started chan error
	created bool
	events  eventLags
}

// startWatch returns once the watch is created.
func startWatch(ctx context.Context, conn *pipeline.Paced, r *resource, lags *recorder) (*watch, error) {
	w := &watch{lags: lags, started: make(chan error, 1)}
	create := &pb.WatchCreateRequest{Key: []byte(r.prefix), RangeEnd: []byte(r.rangeEnd()), PrevKv: true}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	conn.Stream(pb.Watch_Watch_FullMethodName, request, w)
	conn.Flush()
	select {
	case err := <-w.started:
		return w, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Message implements pipeline.Receiver.
func (w *watch) Message(data []byte) error {
	if !w.created {
		return w.confirm(data)
	}
	err := w.events.read(data)
	w.lags.add(w.events...)
	w.received.Add(int64(len(w.events)))
	return err
}

func (w *watch) confirm(data []byte) error {
	var response pb.WatchResponse
	if err := proto.Unmarshal(data, &response); err != nil {
		return err
	}
	if !response.Created || response.Canceled {
		return fmt.Errorf("not created: %q", response.CancelReason)
	}
	w.created = true
	w.started <- nil
	return nil
}

// End implements pipeline.Receiver. The events that a watch misses after its end count as lost.
func (w *watch) End(err error) {
	if !w.created {
		w.started <- err
	}
}

// eventLags is a watch response, reduced to the time since each event's write was due. That time starts the value.
type eventLags []time.Duration

func (l *eventLags) read(response []byte) error {
	*l = (*l)[:0]
	now := time.Now().UnixNano()
	return eachNested(response, []protowire.Number{rpc.FieldEvents, rpc.FieldEventKV, fieldKVValue},
		func(value []byte) { *l = append(*l, time.Duration(now-int64(binary.BigEndian.Uint64(value)))) })
}

// eachNested visits the length-delimited fields at a path of field numbers.
func eachNested(data []byte, path []protowire.Number, visit func([]byte)) error {
	if len(path) == 0 {
		visit(data)
		return nil
	}
	return rpc.EachField(data, func(number protowire.Number, _ uint64, inner []byte) error {
		if number != path[0] {
			return nil
		}
		return eachNested(inner, path[1:], visit)
	})
}
