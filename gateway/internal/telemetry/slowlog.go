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

// Outcome is what the slow log says of a response.
type Outcome struct {
	// Count is the number of keys found or deleted, Bytes the size of the response; -1 if unknown.
	Count int64
	Bytes int
	// Revision is that of the header, or 0.
	Revision int64
	Err      error
}

// Slow counts a slow call and logs "request stats" with etcd's fields and the time of each phase. The line holds no
// value. It is sampled, so that logging does not add to an overload.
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

// LeaseNotFound logs a call that has failed for a missing lease, in the words of etcd that scripts count.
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

// RemoteOf names the client of a call for the log, as etcd does.
func RemoteOf(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		return p.Addr.String()
	}
	return "No remote client info."
}
