package jsonapi

import (
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"
)

var errNoWatch = status.Error(codes.InvalidArgument, "etcdserver: the request creates no watch, and a watch is "+
	"canceled or asked for progress only in the request that created it; to cancel it, close that request")

// watches is the state of a watch stream.
type watches struct {
	mu                  sync.Mutex
	requested, answered int // creations
	bodyEnded           bool
}

// trackWatches notes a request, a written response or, for nil, the end of the body. If the body exceeded a limit
// or created no watch, the stream fails once all creations are answered. Otherwise the handler ends it, as over gRPC.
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
		if m.Created {
			w.answered++
		}
	}
	if err := c.body.failure(); err != nil && w.bodyEnded && w.answered == w.requested && !w.outlive(err) {
		c.end(err)
	}
}

// outlive reports whether watches go on after this failure of the body. They do after a malformed message, as in etcd,
// where clients get away with a stray brace or a "ping". The caller holds the lock.
func (w *watches) outlive(failure error) bool {
	return w.requested > 0 && status.Code(failure) == codes.InvalidArgument
}

// outlivesBody reports whether the call goes on although its body was malformed.
func (c *call) outlivesBody() bool {
	c.watches.mu.Lock()
	defer c.watches.mu.Unlock()
	return c.watches.outlive(c.body.failure())
}
