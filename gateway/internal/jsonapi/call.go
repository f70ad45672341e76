package jsonapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/httpserver"
	"troupe/gateway/internal/wire"
)

// errClientGone ends a call whose client has disconnected, and so cannot get a response.
var errClientGone = status.Error(codes.Canceled, context.Canceled.Error())

// call is one HTTP request or websocket.
type call struct {
	handler *Handler
	route   route
	ctx     context.Context
	// end cancels ctx. Its argument is the status that the client gets.
	end  context.CancelCauseFunc
	body body
	// These hooks manage the read deadline of the HTTP request or websocket:
	//   - onMessage runs after a message with a deadline has been decoded. That is the only request of a call, or a
	//     message of a stream for which onLargeMessage has run.
	//   - onLargeMessage restarts the deadline.
	//   - onBodyRead runs after a call with a single request has read its whole body.
	onMessage, onLargeMessage, onBodyRead func()
	// interrupt makes the current read of the body fail. It does not wait.
	interrupt func()
	// reader is the goroutine that reads a stream of requests.
	reader  sync.WaitGroup
	watches watches
	// chunks is nil unless the response goes over HTTP/1.1.
	chunks *httpserver.Chunks
	// sending is the memory reservation of the response that is being written.
	sending atomic.Pointer[admission.Reservation]
}

// yield lets other goroutines run first if the call streams its responses, because opening and ending a stream is
// expensive. See admission.Yield.
func (c *call) yield() {
	if c.route.ServerStreams {
		admission.Yield()
	}
}

// wrote records that the client has read more of the response.
func (c *call) wrote() { c.sending.Load().Progress() }

// serve runs the method and writes the response.
func (c *call) serve(w http.ResponseWriter, r *http.Request) {
	defer c.end(nil)
	mux := c.handler.mux
	ctx, err := runtime.AnnotateIncomingContext(c.ctx, mux, r, c.route.method)
	s := &stream{call: c, ctx: ctx, w: w}
	if err == nil {
		s.requests, err = c.readRequests(ctx)
	}
	if !c.route.ClientStreams && c.body.guardErr != nil {
		s.ctx = wire.WithGuardError(ctx, status.Error(codes.InvalidArgument, c.body.guardErr.Error()))
	}
	if err == nil && c.route.ServerStreams {
		w.Header().Set("Transfer-Encoding", "chunked")
		s.finish(c.route.Handler(nil, s))
		return
	}
	if err == nil {
		err = c.route.Handler(nil, s)
		defer s.reply.free()
	}
	if err != nil {
		ctx = runtime.NewServerMetadataContext(c.ctx, runtime.ServerMetadata{})
		err = cmp.Or(c.body.failure(), err)
		runtime.HTTPError(ctx, mux, format, w, r, &runtime.HTTPStatusError{HTTPStatus: httpStatus(err), Err: err})
		return
	}
	_ = s.reply.writeTo(c.whole(w)) // fails only if the client has disconnected
}

// readRequests returns a channel with the call's requests in protobuf encoding. A stream of requests is read by a new
// goroutine. A single request is read before readRequests returns.
func (c *call) readRequests(ctx context.Context) (<-chan []byte, error) {
	switch {
	case c.route.Handler == nil:
		return nil, status.Errorf(codes.Unimplemented, "unknown method %s", c.route.method)
	case c.route.ClientStreams:
		requests := make(chan []byte)
		c.reader.Go(func() {
			if c.readStream(requests); c.outlivesBody() {
				c.body.discard()
			}
		})
		return requests, nil
	}
	request, err := c.body.next(c.route.request.New().Interface())
	if err != nil && !errors.Is(err, io.EOF) { // an empty body is an empty message
		return nil, err
	}
	_, _ = io.Copy(io.Discard, &c.body)
	if ctx.Err() != nil {
		return nil, statusOf(ctx)
	}
	c.onBodyRead()
	if c.route.ServerStreams {
		c.body.memory.Release() // the stream may never end, and its handler reserves the memory that it keeps
	}
	requests := make(chan []byte, 1)
	requests <- request
	close(requests)
	return requests, nil
}

// readStream sends the body's messages to requests until the body ends. The handler sees an invalid message as the end
// of the body. So the client gets the responses to the earlier requests before it gets the error.
func (c *call) readStream(requests chan<- []byte) {
	defer close(requests)
	defer c.body.memory.Release()
	for {
		m := c.route.request.New().Interface()
		request, err := c.body.next(m)
		if err != nil {
			c.trackWatches(nil)
			return
		}
		c.trackWatches(m)
		select {
		case requests <- request:
			c.body.memory.Release()
		case <-c.ctx.Done():
			return
		}
	}
}

// httpStatus returns the HTTP status of an error. Some overload errors have the code Unknown, as in etcd, which would
// map to 500. They get 429 or 503, after which clients and proxies retry.
func httpStatus(err error) int {
	code := status.Code(err)
	var known rpctypes.EtcdError
	if code == codes.Unknown && errors.As(rpctypes.Error(err), &known) &&
		(known.Code() == codes.ResourceExhausted || known.Code() == codes.Unavailable) {
		code = known.Code()
	}
	return runtime.HTTPStatusFromCode(code)
}

// statusOf returns the status of a call whose context has ended.
func statusOf(ctx context.Context) error {
	cause := context.Cause(ctx)
	if _, ok := status.FromError(cause); ok {
		return cause
	}
	return status.FromContextError(ctx.Err()).Err()
}
