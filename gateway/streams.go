package gateway

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
)

// Names of streaming APIs, as in the label of the stream failure metric.
const (
	apiRange     = "range"
	apiKeepAlive = "lease-keepalive"
)

// stream is one streaming call: it counts messages and knows why it ends.
type stream struct {
	grpc.ServerStream
	ctx      context.Context
	end      context.CancelCauseFunc
	counters *rpcMethod
	server   *Server
	api      string
	// call, bytes and count are, for a stream that answers one request, its times, what it has sent, and what it found.
	call  *call
	bytes int
	count int64
	// input is the message that was received last. Only the goroutine that receives uses it, and leaves it at its end.
	input input
	// keep takes the stream out of those that the drain ends; false when the drain has begun.
	keep func() bool
}

// streaming makes the descriptor of a streaming method.
func (s *Server) streaming(kind rpcKind, service, name, api string, handle func(*stream) error) grpc.StreamDesc {
	counters := s.metrics.rpc.method(kind, service, name)
	limit := s.limitOf(kind, service, name)
	return grpc.StreamDesc{
		StreamName:    name,
		ServerStreams: true,
		ClientStreams: kind == rpcBidiStream,
		Handler: func(_ any, wire grpc.ServerStream) (err error) {
			session := s.admission.Session(wire.Context())
			if err := session.Enter(limit); err != nil {
				return counters.refused(wireError(err))
			}
			defer session.Leave(limit)
			session.AddStreams(1)
			defer session.AddStreams(-1)
			started := time.Now()
			counters.started.Inc()
			defer func() {
				if r := recover(); r != nil {
					err = s.panicked(name, r)
				}
				counters.finished(err, time.Since(started))
			}()
			if err := s.serveStream(wire, counters, api, handle); err != nil {
				return wireError(err)
			}
			return nil
		},
	}
}

// serveStream admits a stream and runs it until it ends or the member stops.
func (s *Server) serveStream(wire grpc.ServerStream, counters *rpcMethod, api string,
	handle func(*stream) error) error {
	ctx := wire.Context()
	if err := s.open(ctx); err != nil {
		return err
	}
	if s.cfg.Raft.Status().Learner && !s.learnerStreams(api) {
		return ErrNotForLearner
	}
	if err := s.versions.count(ctx, "stream"); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	if wantsLeader(ctx) {
		if err := s.requireLeader(ctx); err != nil {
			return err
		}
	}
	if api == apiKeepAlive {
		defer s.quorum.register(end, quorumLostTicks)()
	} else if wantsLeader(ctx) {
		defer s.quorum.register(end, leaderLostTicks)()
	}
	life := s.streamLife
	if api == apiRange || api == apiSnapshot {
		life = s.lifetime // these finish by themselves
	}
	keep := context.AfterFunc(life, func() { end(ErrDraining) })
	defer keep()
	return handle(&stream{ServerStream: wire, ctx: ctx, end: end, counters: counters, server: s, api: api, keep: keep})
}

// admit makes a stream that answers one request, now that it has been read, work that the drain waits for instead of
// ending it. The caller calls done when the answer is given. It fails with ErrDraining in a drain.
func (s *stream) admit() (done func(), err error) {
	s.server.admission.Work.Enter()
	if !s.keep() {
		s.server.admission.Work.Leave()
		return nil, ErrDraining
	}
	return s.server.admission.Work.Leave, nil
}

// receive reads one message. The error is io.EOF when the client has said all. It counts whatever comes of it, as send
// does; so do those of etcd.
//
// The message before has been answered when it is called, or passed on to a room whose mailbox counts it.
func (s *stream) receive(m protobuf.Message) error {
	s.input.leave()
	s.input = input{into: m, session: s.server.admission.Session(s.ctx), kind: admission.Control}
	err := s.input.receive(s.ServerStream)
	s.counters.received.Inc()
	if err != nil && !errors.Is(err, io.EOF) && s.ctx.Err() == nil {
		s.server.metrics.streamFailures.WithLabelValues("receive", s.api).Inc()
	}
	return err
}

// send writes one message; it is encoded when send returns.
func (s *stream) send(m any) error {
	err := sendMessage(s.ServerStream, m)
	s.counters.sent.Inc()
	if err != nil && s.ctx.Err() == nil {
		s.server.metrics.streamFailures.WithLabelValues("send", s.api).Inc()
	}
	return err
}

// sendMessage sends a response, and releases its budget if the call has ended. grpc-go never frees a message that is
// queued just after its stream was reset; it cancels the stream's context before that.
func sendMessage(stream grpc.ServerStream, m any) error {
	err := stream.SendMsg(m)
	if a, ok := m.(*answer); ok && a.entered != nil && (err != nil || stream.Context().Err() != nil) {
		a.entered.Release()
	}
	return err
}
