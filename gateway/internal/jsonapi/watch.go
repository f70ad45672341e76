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
	requested, answered int // watch creations that were requested, and that got their response
	bodyEnded           bool
}

// trackWatches updates the state of a watch stream. m is a request that was read, a response that was written, or nil
// for the end of the request body.
//
// If the body has failed, for example at a size limit, or has requested no watch, trackWatches fails the stream. It
// does so only after every create request has had its response. A malformed message does not end earlier watches (see
// outlive). Then, as after a normal end of the body, the handler decides when the stream ends.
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

// outlive reports whether the stream's watches continue after the request body has failed with this error. As in etcd,
// they continue after a malformed message, because some clients send a stray brace or a "ping". The caller must hold
// w.mu.
func (w *watches) outlive(failure error) bool {
	return w.requested > 0 && status.Code(failure) == codes.InvalidArgument
}

// outlivesBody reports whether the call goes on although its body was malformed.
func (c *call) outlivesBody() bool {
	c.watches.mu.Lock()
	defer c.watches.mu.Unlock()
	return c.watches.outlive(c.body.failure())
}
