package gateway

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics is what the gateway counts, under etcd's names, labels and buckets. Children are resolved once.
type metrics struct {
	rpc      *rpcMetrics
	sent     prometheus.Counter
	received prometheus.Counter

	requests     *RequestTimes
	rangeSeconds [2]atomic.Pointer[prometheus.Observer]
	ranges       *prometheus.HistogramVec

	clientRequests *prometheus.CounterVec
	streamFailures *prometheus.CounterVec
	slow           prometheus.Counter
	suppressed     prometheus.Counter
	panics         prometheus.Counter
}

// durationBuckets are etcd's: doubling from start, count of them.
func durationBuckets(start float64, count int) []float64 {
	return prometheus.ExponentialBuckets(start, 2, count)
}

func newMetrics(cfg *Config) *metrics {
	r := cfg.Registry
	requests := cfg.RequestTimes
	if requests == nil {
		requests, _ = NewRequestTimes(nil)
		r.MustRegister(requests.all)
	}
	register := func(c prometheus.Collector) { r.MustRegister(c) }
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		register(c)
		return c
	}
	vector := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		register(c)
		return c
	}
	m := &metrics{
		rpc: newRPCMetrics(r, cfg.ExtensiveMetrics), requests: requests,
		sent: counter("etcd_network_client_grpc_sent_bytes_total",
			"The total number of bytes sent to grpc clients."),
		received: counter("etcd_network_client_grpc_received_bytes_total",
			"The total number of bytes received from grpc clients."),
		clientRequests: vector("etcd_server_client_requests_total",
			"The total number of client requests per client version.", "type", "client_api_version"),
		streamFailures: vector("etcd_network_server_stream_failures_total",
			"The total number of stream failures from the local server.", "Type", "API"),
		slow: counter("troupe_gateway_slow_requests_total",
			"Requests that took longer than --warning-unary-request-duration."),
		suppressed: counter("troupe_gateway_slow_lines_suppressed_total",
			"Lines about slow requests that were left out of the log because there were too many."),
		panics: counter("troupe_gateway_panics_total", "Requests whose handler panicked."),
	}
	m.ranges = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "etcd_server_range_duration_seconds", Help: "The latency distributions of txn.Range",
		Buckets: durationBuckets(0.0001, 20),
	}, []string{"success"})
	register(m.ranges)
	return m
}

// observeRange notes how long the execution of one range took.
func (m *metrics) observeRange(took time.Duration, err error) {
	column, label := 1, "true"
	if err != nil {
		column, label = 0, "false"
	}
	slot := &m.rangeSeconds[column]
	observer := slot.Load()
	if observer == nil {
		resolved := m.ranges.WithLabelValues(label)
		observer = &resolved
		slot.Store(observer)
	}
	(*observer).Observe(took.Seconds())
}
