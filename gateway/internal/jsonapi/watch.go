package jsonapi

import (
	"errors"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"
)

var (
	errWatchesOver = errors.New("gateway: the request has ended and no watch is left")
	errNoWatch     = status.Error(codes.InvalidArgument, "etcdserver: the request creates no watch, and a watch is "+
		"canceled or asked for progress only in the request that created it; to cancel it, close that request")
)

// watches is the state of a watch stream.
type watches struct {
	mu                  sync.Mutex
	requested, answered int // creations
	live                map[int64]struct{}
	bodyEnded           bool
}

// trackWatches notes a request, a written response or, for nil, the end of the body. It ends a watch stream on which
// nothing more can come. Unlike over gRPC, that is an error if the body was malformed or created no watch.
func (c *call) trackWatches(m protobuf.Message) {
	if c.route.method != pb.Watch_Watch_FullMethodName {
		return
	}
	w := &c.watches
	w.mu.Lock()
	defer w.mu.Unlock()
	switch m := m.(type) {
	case nil:
		w.bodyEnded = true
		if w.requested == 0 {
			_ = c.body.fail(errNoWatch)
		}
	case *pb.WatchRequest:
		if m.GetCreateRequest() != nil {
			w.requested++
		}
	case *pb.WatchResponse:
		if w.live == nil {
			w.live = make(map[int64]struct{})
		}
		if m.Created {
			w.answered++
			w.live[m.WatchId] = struct{}{}
		}
		if m.Canceled {
			delete(w.live, m.WatchId)
		}
	}
	if w.bodyEnded && w.answered == w.requested && (len(w.live) == 0 || c.body.failure() != nil) {
		c.end(errWatchesOver)
	}
}
