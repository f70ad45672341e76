package telemetry

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"
)

// A tracing span is built only after its call has ended, from the times that the Call records for the log of slow
// requests. So tracing adds nothing to the actors' messages. It does not wrap the call's context either, which matters
// because CallOf would not find a wrapped Call.

// spanTextBytesMax is the length at which client-supplied text is truncated in a span. It limits the memory of the
// queued spans.
const spanTextBytesMax = 512

// namedWaitMin is the shortest wait for which a tracing span names the responsible actor. That actor is found from the
// times at which actors were busy (see Turns), and shorter busy times are not recorded. So a shorter wait for the WAL
// would wrongly be attributed to raft.
const namedWaitMin = 20 * time.Millisecond

// Trace exports the span of a call that has ended, if the call is sampled for tracing. Like the log of slow requests, a
// span never contains the value of a key.
func (m *Recorder) Trace(c *Call, method string, request protobuf.Message, r Outcome) {
	if m.tracer == nil {
		return
	}
	began := time.Now().Add(c.began - Now())
	span := m.tracer.begin(c, method, began)
	if !span.IsRecording() {
		return
	}
	if content := describe(request).content; content != "" { // a login's size would reveal its password's length
		span.SetAttributes(text("troupe.request", content), attribute.Int("troupe.request_bytes", protobuf.Size(request)))
	}
	if r.Bytes >= 0 {
		span.SetAttributes(attribute.Int("troupe.response_bytes", r.Bytes))
	}
	if r.Revision > 0 {
		span.SetAttributes(attribute.Int64("troupe.revision", r.Revision))
	}
	if c.User != "" {
		span.SetAttributes(text("user.name", c.User))
	}
	for p, spent := range c.spent {
		if spent > 0 {
			span.SetAttributes(attribute.Float64("troupe.phase."+phaseNames[p]+"_seconds", spent.Seconds()))
		}
	}
	if c.waitedLong() && c.longest.took >= namedWaitMin {
		span.SetAttributes(attribute.String("troupe.waited_at", m.waitedAt(c.longest)),
			attribute.Float64("troupe.waited_seconds", c.longest.took.Seconds()))
	}
	endSpan(span, r.Err, began.Add(c.Took()))
}

// TraceStatus is Trace for a call without phases: a stream, or a call that was rejected before its handler ran.
func (m *Recorder) TraceStatus(ctx context.Context, method string, took time.Duration, err error) {
	if m.tracer == nil {
		return
	}
	now := time.Now()
	if span := m.tracer.begin(ctx, method, now.Add(-took)); span.IsRecording() {
		endSpan(span, err, now)
	}
}

// begin starts a span, as a child of the client's span if the call carries one. The span's name and its rpc.*
// attributes are the same as in etcd.
func (t *tracer) begin(call context.Context, method string, at time.Time) trace.Span {
	var w3c propagation.TraceContext
	headers := propagation.MapCarrier{}
	for _, name := range w3c.Fields() {
		if values := metadata.ValueFromIncomingContext(call, name); len(values) > 0 && len(values[0]) <= spanTextBytesMax {
			headers[name] = values[0]
		}
	}
	name := strings.TrimPrefix(method, "/")
	_, span := t.Start(w3c.Extract(context.Background(), headers), name,
		trace.WithSpanKind(trace.SpanKindServer), trace.WithTimestamp(at))
	if span.IsRecording() {
		span.SetAttributes(attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", name),
			text("troupe.remote", RemoteOf(call)))
		span.SetAttributes(serverOf(call)...)
	}
	return span
}

// serverOf returns the span attributes for the local address at which the call arrived. A unix socket has no port.
func serverOf(call context.Context) []attribute.KeyValue {
	p, ok := peer.FromContext(call)
	if !ok || p.LocalAddr == nil {
		return nil
	}
	local, err := netip.ParseAddrPort(p.LocalAddr.String())
	if err != nil {
		return []attribute.KeyValue{text("server.address", p.LocalAddr.String())}
	}
	return []attribute.KeyValue{
		text("server.address", local.Addr().String()), attribute.Int("server.port", int(local.Port())),
	}
}

// endSpan records the call's status code and ends the span. It marks the span as an error only if the server is at
// fault, following OpenTelemetry's conventions for gRPC.
func endSpan(span trace.Span, err error, at time.Time) {
	response := status.Convert(err)
	span.SetAttributes(attribute.String("rpc.response.status_code", code.Code(response.Code()).String()))
	switch response.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Internal, codes.DataLoss, codes.Unimplemented, codes.Unknown:
		span.SetStatus(otelcodes.Error, spanText(response.Message()))
	}
	span.End(trace.WithTimestamp(at))
}

func text(name, value string) attribute.KeyValue { return attribute.String(name, spanText(value)) }

// spanText returns a truncated copy of s that is valid UTF-8. Invalid text would make the encoding of the whole batch
// of spans fail.
func spanText(s string) string {
	return strings.ToValidUTF8(strings.Clone(s[:min(len(s), spanTextBytesMax)]), "?")
}
