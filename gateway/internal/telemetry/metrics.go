package telemetry

import (
	"context"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/usage"
)

const (
	// clientVersionsMax limits the number of distinct values of the label client_api_version, because clients choose them.
	clientVersionsMax = 64
	// clientVersionBytesMax limits the length of a value of the label client_api_version.
	clientVersionBytesMax = 64
	// slowLinesPerSecondMax bounds the log lines about slow requests; when everything is slow, more would not help.
	slowLinesPerSecondMax = 10
	// leaseLinesPerSecondMax bounds the log lines about missing leases, which any client can cause.
	leaseLinesPerSecondMax = 1
	// panicLinesPerSecondMax limits the log lines about handlers that have panicked, each of which includes a stack trace.
	// A client that can trigger a panic can do so at any rate. The metric still counts every panic.
	panicLinesPerSecondMax = 1
	versionUnknown         = "unknown"
)

// Config configures a Recorder.
type Config struct {
	Registry prometheus.Registerer
	Log      zerolog.Logger
	// Requests is created and registered if it is nil.
	Requests *RequestTimes
	// Extensive adds grpc_server_handling_seconds.
	Extensive bool
}

// Recorder keeps the metrics and logs of all calls.
type Recorder struct {
	Requests *RequestTimes
	// SentBytes and ReceivedBytes count encoded messages.
	SentBytes, ReceivedBytes prometheus.Counter
	// StreamFailures has the labels direction and API.
	StreamFailures *prometheus.CounterVec
	// Usage counts the load by client and by key prefix. There are too many of those to use them as metric labels.
	Usage *usage.Meter
	// Turns is used to find the actor that has delayed a slow call. It may be nil, and must be set before the first call.
	Turns Turns

	tracer *tracer // nil while tracing is off

	rpc          *rpcMetrics
	ranges       *prometheus.HistogramVec
	clients      *prometheus.CounterVec
	versions     sync.Map // the client versions that have a label value
	versionCount atomic.Int64

	log                      zerolog.Logger
	slow, suppressed, panics prometheus.Counter
	// These samplers are called directly. Logger.Sample would replace the logger's own sampler, which implements the log
	// level.
	slowLines, panicLines, leaseLines zerolog.BurstSampler
	leftOut                           atomic.Int64 // slow-request lines suppressed since the last one was logged
}

// New returns a Recorder, and registers its metrics.
func New(cfg Config) *Recorder {
	if cfg.Requests == nil {
		cfg.Requests, _ = NewRequestTimes(nil)
		cfg.Registry.MustRegister(cfg.Requests.all)
	}
	f := factory{promauto.With(cfg.Registry)}
	return &Recorder{
		Requests: cfg.Requests, rpc: newRPCMetrics(f, cfg.Extensive), log: cfg.Log, Usage: usage.NewMeter(Now()),
		slowLines:  zerolog.BurstSampler{Burst: slowLinesPerSecondMax, Period: time.Second},
		leaseLines: zerolog.BurstSampler{Burst: leaseLinesPerSecondMax, Period: time.Second},
		panicLines: zerolog.BurstSampler{Burst: panicLinesPerSecondMax, Period: time.Second},
		SentBytes: f.counter("etcd_network_client_grpc_sent_bytes_total",
			"The total number of bytes sent to grpc clients."),
		ReceivedBytes: f.counter("etcd_network_client_grpc_received_bytes_total",
			"The total number of bytes received from grpc clients."),
		clients: f.counters("etcd_server_client_requests_total",
			"The total number of client requests per client version.", "type", "client_api_version"),
		StreamFailures: f.counters("etcd_network_server_stream_failures_total",
			"The total number of stream failures from the local server.", "Type", "API"),
		slow: f.counter("troupe_gateway_slow_requests_total",
			"Requests that took longer than --warning-unary-request-duration."),
		suppressed: f.counter("troupe_gateway_slow_lines_suppressed_total",
			"Lines about slow requests that were left out of the log because there were too many."),
		panics: f.counter("troupe_gateway_panics_total", "Requests whose handler panicked."),
		ranges: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "etcd_server_range_duration_seconds", Help: "The latency distributions of txn.Range",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 20)}, []string{"success"}),
	}
}

type factory struct{ promauto.Factory }

func (f factory) counter(name, help string) prometheus.Counter {
	return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (f factory) counters(name, help string, labels ...string) *prometheus.CounterVec {
	return f.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// ObserveRead records a read of kind "Range" or "ReadonlyTxn", including its wait for the quorum.
func (m *Recorder) ObserveRead(kind string, took time.Duration, err error) {
	m.Requests.observe(kind, took, err == nil)
}

// ObserveRange records the execution of one range.
func (m *Recorder) ObserveRange(took time.Duration, err error) {
	m.ranges.WithLabelValues(strconv.FormatBool(err == nil)).Observe(took.Seconds())
}

// CountClient counts a call of kind "unary" or "stream" by the API version that its client has sent. A version counts
// as "unknown" if it is longer than clientVersionBytesMax, or if it is new and clientVersionsMax versions have been
// seen already. A version that is not valid UTF-8 cannot be a label value, and makes CountClient return
// ErrInvalidClientVersion.
func (m *Recorder) CountClient(ctx context.Context, kind string) error {
	version := versionUnknown
	if values := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey); len(values) > 0 {
		version = values[0]
	}
	switch _, known := m.versions.Load(version); {
	case known:
	case !utf8.ValidString(version):
		return rpcerr.ErrInvalidClientVersion
	case len(version) > clientVersionBytesMax || m.versionCount.Load() >= clientVersionsMax:
		version = versionUnknown
	default:
		if _, raced := m.versions.LoadOrStore(version, true); !raced {
			m.versionCount.Add(1)
		}
	}
	m.clients.WithLabelValues(kind, version).Inc()
	return nil
}

// Recover converts a handler's panic into an Internal error in *err. It must be deferred. Recovering is safe because
// handlers own no state that a panic could leave half-changed.
func (m *Recorder) Recover(method string, err *error) {
	reason := recover()
	if reason == nil {
		return
	}
	m.panics.Inc()
	if m.panicLines.Sample(zerolog.ErrorLevel) {
		m.log.Error().Str("method", method).Str("reason", fmt.Sprint(reason)).Bytes("stack", debug.Stack()).
			Msg("request handler panicked")
	}
	*err = status.Error(codes.Internal, "etcdserver: internal error")
}
