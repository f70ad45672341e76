package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The grpc_server_* metrics have the names, labels and texts of go-grpc-middleware's Prometheus provider, which etcd
// uses and dashboards read. They are kept here because the provider looks its counters up by label for every event of
// every call, and the counters of a method never change: here a call only adds.

// CallType is the label grpc_type.
type CallType string

// The kinds of call that etcd's API has.
const (
	Unary        CallType = "unary"
	ServerStream CallType = "server_stream"
	BidiStream   CallType = "bidi_stream"
)

// codesCount is the number of gRPC codes, from OK to Unauthenticated.
const codesCount = int(codes.Unauthenticated) + 1

// rpcMetrics makes the counters of methods.
type rpcMetrics struct {
	started, handled, received, sent *prometheus.CounterVec
	// handling is nil unless --metrics=extensive.
	handling *prometheus.HistogramVec
}

func newRPCMetrics(f factory, extensive bool) *rpcMetrics {
	labels := []string{"grpc_type", "grpc_service", "grpc_method"}
	m := &rpcMetrics{
		started: f.counters("grpc_server_started_total", "Total number of RPCs started on the server.", labels...),
		handled: f.counters("grpc_server_handled_total",
			"Total number of RPCs completed on the server, regardless of success or failure.",
			append(labels, "grpc_code")...),
		received: f.counters("grpc_server_msg_received_total",
			"Total number of RPC stream messages received on the server.", labels...),
		sent: f.counters("grpc_server_msg_sent_total",
			"Total number of gRPC stream messages sent by the server.", labels...),
	}
	if extensive {
		m.handling = f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "grpc_server_handling_seconds",
			Help:    "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
			Buckets: prometheus.DefBuckets,
		}, labels)
	}
	return m
}

// Method is the counters of one method, all of them present from the start with the value 0.
type Method struct {
	Started  prometheus.Counter
	Received prometheus.Counter
	Sent     prometheus.Counter
	handled  [codesCount]prometheus.Counter
	handling prometheus.Observer
}

// Method resolves the counters of one method.
func (rec *Recorder) Method(kind CallType, service, name string) *Method {
	m, k := rec.rpc, string(kind)
	r := &Method{
		Started:  m.started.WithLabelValues(k, service, name),
		Received: m.received.WithLabelValues(k, service, name),
		Sent:     m.sent.WithLabelValues(k, service, name),
	}
	for c := range r.handled {
		r.handled[c] = m.handled.WithLabelValues(k, service, name, codes.Code(c).String())
	}
	if m.handling != nil {
		r.handling = m.handling.WithLabelValues(k, service, name)
	}
	return r
}

// Refused counts a call that exceeded a limit, for which alerts look among the others, and returns the error.
func (r *Method) Refused(err error) error {
	r.Started.Inc()
	r.Finished(err, 0)
	return err
}

// Finished counts the end of a call; wire is nil or carries a status.
func (r *Method) Finished(err error, took time.Duration) {
	code := status.Code(err)
	if int(code) < codesCount {
		r.handled[code].Inc()
	}
	if r.handling != nil {
		r.handling.Observe(took.Seconds())
	}
}
