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
	stalled        prometheus.Counter
	panics         prometheus.Counter
}

// durationBuckets are etcd's: doubling from start, count of them.
func durationBuckets(start float64, count int) []float64 {
	return prometheus.ExponentialBuckets(start, 2, count)
}

func newMetrics(cfg *Config, answers *ledger) *metrics {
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
		stalled: counter("troupe_gateway_stalled_connections_total",
			"Connections closed because their clients did not read what they asked for while others waited for the memory."),
		panics: counter("troupe_gateway_panics_total", "Requests whose handler panicked."),
	}
	m.ranges = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "etcd_server_range_duration_seconds", Help: "The latency distributions of txn.Range",
		Buckets: durationBuckets(0.0001, 20),
	}, []string{"success"})
	register(m.ranges)
	registerAnswers(answers, register)
	return m
}

// registerAnswers registers the gauges of the ledger.
func registerAnswers(answers *ledger, register func(prometheus.Collector)) {
	gauge := func(name, help string, value func(ledgerNumbers) float64) {
		register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return value(answers.numbers()) }))
	}
	gauge("troupe_gateway_answer_bytes_in_flight", "Bytes of large answers that are read and not yet written.",
		func(n ledgerNumbers) float64 { return float64(n.inUse) })
	gauge("troupe_gateway_answer_bytes_bound", "The bound of troupe_gateway_answer_bytes_in_flight.",
		func(n ledgerNumbers) float64 { return float64(n.max) })
	gauge("troupe_gateway_answer_bytes_high_water", "The most that troupe_gateway_answer_bytes_in_flight has been.",
		func(n ledgerNumbers) float64 { return float64(n.highWater) })
	gauge("troupe_gateway_answer_waiters", "Reads that wait for room among the answers in flight.",
		func(n ledgerNumbers) float64 { return float64(n.waiting) })
	register(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "troupe_gateway_answers_refused_total",
		Help: "Reads that were refused, or left, because there was no room among the answers in flight."},
		func() float64 { return float64(answers.numbers().refused) }))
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
