package api

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/usage"
	"troupe/gateway/internal/wire"
)

// Names of streaming APIs, as in the label of the stream failure metric.
const (
	apiRange     = "range"
	apiKeepAlive = "lease-keepalive"
	apiWatch     = "watch"
	apiSnapshot  = "snapshot"
	apiObserve   = "election-observe"
)

// stream is one streaming call. It counts the call's messages, and the cause of its ctx is the reason why the call
// ended.
type stream struct {
	grpc.ServerStream
	ctx      context.Context
	end      context.CancelCauseFunc
	counters *telemetry.Method
	server   *Server
	api      string
	session  *admission.Session
	usage    *usage.Connection // nil without a connection
	// call, bytes and count are used only by a stream that responds to a single request. They hold its timings, the bytes
	// that it has sent, and the number of keys that it has found.
	call  *telemetry.Call
	bytes int
	count int64
	// input is the message that was received last. Only the receiving goroutine uses it, and that goroutine releases it
	// when it ends.
	input wire.Request
	// keep exempts the stream from being ended when the member drains. It returns false if the drain has already begun.
	keep func() bool
}

// streaming registers a streaming method.
func streaming(v service, kind telemetry.CallType, name, api string, handle func(*stream) error) {
	v.add(kind, name, func(m *method, raw grpc.ServerStream, session *admission.Session) error {
		began := time.Now()
		m.counters.Started.Inc()
		var served *stream
		err := v.server.serveStream(raw, session, m, api, func(s *stream) error {
			served = s
			return handle(s)
		})
		if err != nil {
			err = rpcerr.Status(v.server.spareLeases(raw.Context(), api, err))
		}
		m.counters.Finished(err, time.Since(began))
		if recorder := v.server.cfg.Recorder; served != nil && served.call != nil {
			recorder.Trace(served.call, m.full, served.input.Into, telemetry.Outcome{Bytes: served.bytes, Err: err})
		} else {
			recorder.TraceStatus(raw.Context(), m.full, time.Since(began), err)
		}
		return err
	})
}

// serverStream registers a method that takes one request and responds with a stream.
func serverStream[T any, P message[T]](v service, name, api string, handle func(*stream, P) error) {
	streaming(v, telemetry.ServerStream, name, api, func(s *stream) error {
		defer s.input.Release()
		request := P(new(T))
		if err := s.receive(request); err != nil {
			return err
		}
		return handle(s, request)
	})
}

// serveStream admits a stream and runs it until it ends or the member stops.
func (s *Server) serveStream(raw grpc.ServerStream, session *admission.Session, m *method, api string,
	handle func(*stream) error) (err error) {
	defer s.cfg.Recorder.Recover(m.name, &err)
	if clients := s.cfg.State.Clients; api != apiSnapshot {
		clients.Call()
		clients.AddOpen(1)
		defer clients.AddOpen(-1)
	}
	local := func() bool { return isLocalStream(raw.Context(), api, s.cfg.State.Ready()) }
	if err := s.admit(raw.Context(), "stream", local, func() bool { return s.learnerStreams(api) }); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(raw.Context())
	defer end(nil)
	session.AddStream(ctx, end)
	defer session.RemoveStream(ctx)
	switch {
	case api == apiKeepAlive:
		defer s.moveRenewals(ctx, end)()
	case local():
	case s.cfg.State.Behind() && s.cfg.State.Redirects(ctx):
		return rpcerr.ErrTryElsewhere
	default:
		defer s.endWhenBehind(ctx, end)()
	}
	if wantsLeader(ctx) {
		defer s.endWithoutLeader(ctx, end)()
	}
	life := s.cfg.State.StreamLifetime
	if api == apiRange || api == apiSnapshot {
		life = s.cfg.State.Lifetime // these streams finish by themselves, so they may run longer during a stop
	}
	keep := context.AfterFunc(life, func() { end(rpcerr.ErrDraining) })
	defer keep()
	return handle(&stream{ServerStream: raw, ctx: ctx, end: end, counters: m.counters, server: s, api: api, keep: keep,
		session: session, usage: usageOf(ctx)})
}

// receive reads one message, and returns io.EOF if the client has closed its side. Like send, and like etcd, it counts
// a message in the metrics even if the operation fails.
//
// receive first releases the memory of the previous message. By then the caller must have responded to that message, or
// passed it to an actor whose mailbox accounts for its memory.
func (s *stream) receive(m protobuf.Message) error {
	s.input.Release()
	s.input = wire.Request{Into: m, Session: s.session, Kind: admission.Control}
	single := s.api != apiWatch && s.api != apiKeepAlive
	err := s.server.cfg.Codec.Receive(&s.input, s.ServerStream, single)
	s.counters.Received.Inc()
	if err == nil {
		s.recordMessage(nil, &usage.Counts{Calls: 1, ReceivedBytes: int64(s.input.Bytes)})
	}
	if err != nil && !errors.Is(err, io.EOF) && s.ctx.Err() == nil {
		s.server.cfg.Recorder.StreamFailures.WithLabelValues("receive", s.api).Inc()
	}
	return err
}

// send writes one message. When send returns, the message has been encoded, so the caller may reuse it.
func (s *stream) send(m any) error {
	switch m := m.(type) { // measure the size first, because sending consumes a response
	case *wire.Response:
		s.recordMessage(m.EventKey(), &usage.Counts{SentBytes: int64(wire.HeaderBytesMax + m.Len())})
	case protobuf.Message:
		s.recordMessage(nil, &usage.Counts{SentBytes: int64(protobuf.Size(m))})
	}
	err := wire.Send(s.ServerStream, m)
	s.counters.Sent.Inc()
	if err != nil && s.ctx.Err() == nil {
		s.server.cfg.Recorder.StreamFailures.WithLabelValues("send", s.api).Inc()
	}
	return err
}
