package transport

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"troupe/proto"
)

// peerMetrics are etcd's series for one peer. They are exported for as long as the peer exists.
type peerMetrics struct {
	active         prometheus.Gauge
	disconnects    prometheus.Counter
	roundTrip      prometheus.Histogram
	sent, received trafficMetrics
	all            *prometheus.Registry
}

// trafficMetrics describe one direction.
type trafficMetrics struct {
	bytes, failures             prometheus.Counter
	snapshots, snapshotFailures prometheus.Counter
	snapshotsInFlight           prometheus.Gauge
	snapshotSeconds             prometheus.Histogram
}

const metricPrefix = "etcd_network_"

func newPeerMetrics(local, remote proto.MemberID) *peerMetrics {
	pair := prometheus.Labels{"Local": local.String(), "Remote": remote.String()}
	to, from := prometheus.Labels{"To": remote.String()}, prometheus.Labels{"From": remote.String()}
	m := &peerMetrics{all: prometheus.NewRegistry()}
	m.active = m.gauge("active_peers", "Whether the peer is reached.", pair)
	m.disconnects = m.counter("disconnected_peers_total", "Times the peer became unreachable.", pair)
	m.roundTrip = m.histogram("peer_round_trip_time_seconds", "Round-trip time of probes to the peer.", to,
		prometheus.ExponentialBuckets(0.0001, 2, 16))
	m.sent = m.traffic("send", "sent", to)
	m.received = m.traffic("receive", "received", from)
	return m
}

func (m *peerMetrics) traffic(verb, past string, labels prometheus.Labels) trafficMetrics {
	snapshot := "snapshot_" + verb
	return trafficMetrics{
		bytes:             m.counter("peer_"+past+"_bytes_total", "Bytes "+past+", by peer.", labels),
		failures:          m.counter("peer_"+past+"_failures_total", "Failures to "+verb+" a message.", labels),
		snapshots:         m.counter(snapshot+"_success", "Snapshots "+past+".", labels),
		snapshotFailures:  m.counter(snapshot+"_failures", "Failures to "+verb+" a snapshot.", labels),
		snapshotsInFlight: m.gauge(snapshot+"_inflights_total", "Snapshots being "+past+".", labels),
		snapshotSeconds: m.histogram(snapshot+"_total_duration_seconds", "Time to "+verb+" a snapshot.", labels,
			prometheus.ExponentialBuckets(0.1, 2, 10)),
	}
}

func (m *peerMetrics) counter(name, help string, labels prometheus.Labels) prometheus.Counter {
	return promauto.With(m.all).NewCounter(
		prometheus.CounterOpts{Name: metricPrefix + name, Help: help, ConstLabels: labels})
}

func (m *peerMetrics) gauge(name, help string, labels prometheus.Labels) prometheus.Gauge {
	return promauto.With(m.all).NewGauge(prometheus.GaugeOpts{Name: metricPrefix + name, Help: help, ConstLabels: labels})
}

func (m *peerMetrics) histogram(name, help string, labels prometheus.Labels, buckets []float64) prometheus.Histogram {
	return promauto.With(m.all).NewHistogram(
		prometheus.HistogramOpts{Name: metricPrefix + name, Help: help, ConstLabels: labels, Buckets: buckets})
}

// receivedFrom returns the metrics for a sender. Senders that are not peers share a set that is not exported.
func (t *Transport) receivedFrom(id proto.MemberID) *trafficMetrics {
	if p := t.peer(id); p != nil {
		return &p.metrics.received
	}
	return &t.unattributed.received
}

// collector exports the series of the current peers.
type collector struct{ t *Transport }

// Describe sends nothing, which tells the registry that the set of series changes.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, p := range c.t.table.Load().peers {
		p.metrics.all.Collect(out)
	}
}
