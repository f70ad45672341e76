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

// A span is built when its call has ended, from the times that the call keeps for the slow log. So nothing is added to
// a call's context, which CallOf relies on, or to the actors' messages.

// spanTextBytesMax cuts each text that a client can choose, which bounds the memory of the queued spans.
const spanTextBytesMax = 512

// namedWaitMin is the shortest turn that Turns remembers. A shorter wait for the WAL would be blamed on raft.
const namedWaitMin = 20 * time.Millisecond

// Trace exports the span of a call that has ended, if that is sampled. Like the slow log, it holds no value.
func (m *Recorder) Trace(c *Call, method string, request protobuf.Message, r Outcome) {
	if m.tracer == nil {
		return
	}
	began := time.Now().Add(c.began - Now())
	span := m.tracer.begin(c, method, began)
	if !span.IsRecording() {
		return
	}
	if content := describe(request).content; content != "" { // the size of a login would tell that of its password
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

// TraceStatus is Trace for a call without phases: a stream, or one that was refused before it began.
func (m *Recorder) TraceStatus(ctx context.Context, method string, took time.Duration, err error) {
	if m.tracer == nil {
		return
	}
	now := time.Now()
	if span := m.tracer.begin(ctx, method, now.Add(-took)); span.IsRecording() {
		endSpan(span, err, now)
	}
}

// begin starts a span below the caller's. Its name and its rpc attributes are those of etcd's.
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

// serverOf names the member by the address at which the call has arrived. A unix socket has no port.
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

// endSpan marks only the server's own failures as errors, as OpenTelemetry's conventions for gRPC ask.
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

// spanText returns a short copy. It is valid UTF-8, or the whole batch could not be encoded.
func spanText(s string) string {
	return strings.ToValidUTF8(strings.Clone(s[:min(len(s), spanTextBytesMax)]), "?")
}
