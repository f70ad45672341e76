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
)

// stream presents a JSON call to its gRPC handler as a grpc.ServerStream.
type stream struct {
	call     *call
	ctx      context.Context
	requests <-chan []byte
	// reply is the response of a unary call. It is written after the handler has returned, so that a slow client does not
	// count against the limit on running calls.
	reply reply

	mu      sync.Mutex // guards w, because a write may outlast the handler
	w       http.ResponseWriter
	started bool // the response headers have been set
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
	out, err := s.prepare(m)
	if err != nil {
		return err
	}
	c.sending.Store(out.reservation)
	if !c.route.ServerStreams {
		s.start()
		s.reply = out
		return nil
	}
	// A write to a client that has stopped reading may block even after the call has ended. SendMsg must return then,
	// because the handler may hold a database snapshot, and one of the few slots for downloads. So the write gets a
	// goroutine of its own.
	written := make(chan error, 1)
	go func() {
		err := s.write(&out)
		out.free()
		written <- err
	}()
	select {
	case err := <-written:
		return err
	case <-s.ctx.Done():
		return statusOf(s.ctx)
	}
}

// write writes one response of a stream, unless the call has ended.
func (s *stream) write(out *reply) error {
	c := s.call
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.ctx.Err() != nil {
		return statusOf(c.ctx)
	}
	s.start()
	if out.writeTo(c.whole(s.w)) != nil || http.NewResponseController(s.w).Flush() != nil {
		c.end(errClientGone)
		return errClientGone
	}
	if out.created {
		c.trackWatches(&pb.WatchResponse{Created: true})
	}
	return nil
}

// whole returns a writer that sends each response as one chunk if the protocol is HTTP/1.1. Otherwise it returns w.
func (c *call) whole(w http.ResponseWriter) io.Writer {
	if c.chunks == nil {
		return w
	}
	return chunkWriter{w, c}
}

// chunkWriter is the messageWriter for HTTP/1.1. Unary calls use it too, because Perl's Net::Etcd treats the first
// chunk as the whole response. A Content-Length would not help that client, because its HTTP library splits such a body
// at arbitrary points.
type chunkWriter struct {
	response http.ResponseWriter
	call     *call
}

// Write sends one response as one chunk. A small response goes through net/http, which makes one chunk of a single
// write.
func (w chunkWriter) Write(line []byte) (int, error) {
	if len(line) <= writeBytes {
		return w.response.Write(line)
	}
	return len(line), writeText(w, line)
}

func (chunkWriter) lineEnd() string { return "\n" }

func (w chunkWriter) writeMessage(length int, write func(io.Writer) error) error {
	chunk, err := w.call.chunks.Begin(length)
	if err != nil {
		return err
	}
	if err := write(steps{chunk, w.call}); err != nil {
		return err
	}
	return chunk.Close()
}

// start sets the header of a successful response, with the metadata that gRPC's transport would send.
func (s *stream) start() {
	if !s.started {
		s.started = true
		s.w.Header().Set("Content-Type", "application/json")
		s.w.Header().Set("Grpc-Metadata-Content-Type", "application/grpc")
	}
}

// finish ends a stream of responses whose handler returned err. An error is sent to the client as the last line.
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
