package jsonapi

import (
	"context"
	"io"
	"net/http"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/wire"
)

// stream is a call as its gRPC handler sees it.
type stream struct {
	call     *call
	ctx      context.Context
	requests <-chan []byte
	// response is that of a unary call. It is written after the handler returns, so a slow client holds no call slot.
	response protobuf.Message

	mu      sync.Mutex // a write may outlast the handler
	w       http.ResponseWriter
	started bool // the header is complete
}

// Context implements grpc.ServerStream.
func (s *stream) Context() context.Context { return s.ctx }

// SetHeader implements grpc.ServerStream. No handler sets metadata.
func (s *stream) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerStream.
func (s *stream) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerStream.
func (s *stream) SetTrailer(metadata.MD) {}

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	select {
	case request, more := <-s.requests:
		if !more {
			return io.EOF
		}
		if err := s.call.handler.Codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(request)}, m); err != nil {
			return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
		}
		return nil
	case <-s.ctx.Done():
		return statusOf(s.ctx)
	}
}

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	c := s.call
	response, held, err := s.decode(m)
	if err != nil {
		held.Release()
		return err
	}
	c.sending.Store(held)
	if !c.route.ServerStreams {
		s.start()
		s.response = response
		return nil
	}
	line, err := format.line("result", response)
	if err != nil {
		held.Release()
		return status.Error(codes.Internal, err.Error())
	}
	// A write to a stalled client outlasts the call, but the sender must not: it may hold a snapshot and its slot.
	written := make(chan error, 1)
	go func() {
		err := s.write(line, response)
		held.Release()
		written <- err
	}()
	select {
	case err := <-written:
		return err
	case <-s.ctx.Done():
		return statusOf(s.ctx)
	}
}

// decode turns what a handler sends into a message. It takes over the reservation, or makes one, which the caller
// releases even after an error. It waits for memory only if the call has had no effect or is a stream.
func (s *stream) decode(m any) (response protobuf.Message, held *admission.Reservation, err error) {
	h, refusable := s.call.handler, s.call.route.ServerStreams
	switch m := m.(type) {
	case *wire.Response:
		held, m.Reservation = m.Reservation, nil
	case *pb.LeaseLeasesResponse, *pb.MemberListResponse: // large reads that their handlers do not count
		refusable = true
	}
	data, err := h.Codec.Marshal(m)
	if err != nil {
		return nil, held, status.Error(codes.Internal, err.Error())
	}
	defer data.Free()
	if held == nil {
		reserver := h.Admission.Reserver(s.ctx, admission.Response)
		if refusable {
			if err := reserver.Reserve(s.ctx, data.Len()); err != nil {
				return nil, nil, rpcerr.Status(err)
			}
		}
		held = reserver.Take(data.Len())
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	response = s.call.route.response.New().Interface()
	if err := protobuf.Unmarshal(whole.ReadOnlyData(), response); err != nil {
		return nil, held, status.Error(codes.Internal, err.Error())
	}
	return response, held, nil
}

// write writes one response of a stream, unless the call has ended.
func (s *stream) write(line []byte, response protobuf.Message) error {
	c := s.call
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.ctx.Err() != nil {
		return statusOf(c.ctx)
	}
	s.start()
	if _, err := s.w.Write(line); err != nil || http.NewResponseController(s.w).Flush() != nil {
		c.end(errClientGone)
		return errClientGone
	}
	c.trackWatches(response)
	return nil
}

// start sets the header of a successful response, with the metadata that gRPC's transport would send.
func (s *stream) start() {
	if !s.started {
		s.started = true
		s.w.Header().Set("Content-Type", "application/json")
		s.w.Header().Set("Grpc-Metadata-Content-Type", "application/grpc")
	}
}

// finish ends a stream of responses whose handler returned err. An error is the last line.
func (s *stream) finish(err error) {
	if s.ctx.Err() != nil {
		err = statusOf(s.ctx)
	} else if err == nil {
		err = s.call.body.failure()
	}
	s.call.end(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		return
	}
	if !s.started {
		s.w.Header().Set("Content-Type", "application/json")
		s.w.WriteHeader(httpStatus(err))
	}
	if line, err := format.line("error", status.Convert(err).Proto()); err == nil {
		_, _ = s.w.Write(line)
	}
}
