package telemetry

import (
	"context"
	"regexp"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	protobuf "google.golang.org/protobuf/proto"
)

// Outcome describes a call's response, for the log of slow requests and for tracing.
type Outcome struct {
	// Count is the number of keys found or deleted, and Bytes is the size of the response. Each is -1 if unknown.
	Count int64
	Bytes int
	// Revision is the revision in the response header, or 0.
	Revision int64
	Err      error
}

// Slow counts a slow call, and logs the line "request stats" with etcd's fields and the time of each phase. The line
// never contains the value of a key. These lines are rate-limited, so that logging does not make an overload worse.
func (m *Recorder) Slow(c *Call, method string, request protobuf.Message, r Outcome) {
	m.slow.Inc()
	if !m.slowLines.Sample(zerolog.WarnLevel) {
		m.suppressed.Inc()
		m.leftOut.Add(1)
		return
	}
	about := describe(request)
	phases := zerolog.Dict()
	for p, name := range phaseNames {
		phases.Str(name, c.spent[p].String())
	}
	line := m.log.Warn().
		Time("start time", time.Now().Add(c.began-Now())).
		Str("time spent", c.Took().String()).
		Str("remote", RemoteOf(c)).
		Str("response type", method).
		Int64("request count", about.ops).
		Int("request size", protobuf.Size(request)).
		Int64("response count", r.Count).
		Int("response size", r.Bytes).
		Str("request content", about.content).
		Str("user", c.User).
		Int64("revision", r.Revision).
		Dict("phases", phases)
	if c.waitedLong() {
		line.Str("waited at", m.waitedAt(c.longest)).Str("waited for", c.longest.took.String())
	}
	if id := traceID(c); id != "" {
		line.Str("trace_id", id)
	}
	if r.Err != nil {
		line.Str("answer", r.Err.Error())
	}
	if n := m.leftOut.Swap(0); n > 0 {
		line.Int64("suppressed", n)
	}
	line.Msg("request stats")
}

// LeaseNotFound logs a call that has failed because its lease does not exist. The line has etcd's wording, because
// operators' scripts count it.
func (m *Recorder) LeaseNotFound(c *Call, method string) {
	if m.leaseLines.Sample(zerolog.WarnLevel) {
		m.log.Warn().Stringer("took", c.Took()).Str("request", method).Str("remote", RemoteOf(c)).
			Str("error", "lease not found").Msg("failed to apply request")
	}
}

// traceParent matches the header of W3C Trace Context, which OpenTelemetry sends: version, trace, span and flags.
var traceParent = regexp.MustCompile(`^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}`)

func traceID(ctx context.Context) string {
	for _, header := range metadata.ValueFromIncomingContext(ctx, "traceparent") {
		if match := traceParent.FindStringSubmatch(header); match != nil {
			return match[1]
		}
	}
	return ""
}

// RemoteOf returns the address of a call's client for the log, in the same form as etcd.
func RemoteOf(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		return p.Addr.String()
	}
	return "No remote client info."
}
