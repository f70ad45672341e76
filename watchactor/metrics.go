package watchactor

import (
	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
)

// metrics counts what the room does. The first group has etcd's names, which dashboards read.
type metrics struct {
	streams, watches prometheus.Gauge
	slow, waiting    prometheus.GaugeFunc
	events           prometheus.Counter
	sendLoop         sendLoop

	groups                                                 prometheus.Gauge
	buffered, limit, onTheWay, cached                      prometheus.GaugeFunc
	lost                                                   prometheus.CounterFunc
	encoded, crowded, history, historyBytes, historyServed prometheus.Counter
}

func newMetrics(c *Client) *metrics {
	computed := func(name, help string, value func() int64) prometheus.GaugeFunc {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return float64(value()) })
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &metrics{
		sendLoop: newSendLoop(),
		streams:  gauge("etcd_debugging_mvcc_watch_stream_total", "Total number of watch streams."),
		watches:  gauge("etcd_debugging_mvcc_watcher_total", "Total number of watchers."),
		slow: computed("etcd_debugging_mvcc_slow_watcher_total", "Total number of unsynced slow watchers.",
			c.slowWatches),
		waiting: computed("etcd_debugging_mvcc_pending_events_total", "Total number of pending events to be sent.",
			func() int64 { return c.rings.Stats().Items }),
		events: counter("etcd_debugging_mvcc_events_total", "Total number of events sent by this member."),

		encoded: counter("troupe_watch_encodings_total", "Times a batch was encoded for a range and a variant."),
		groups:  gauge("troupe_watch_groups", "Groups of watchers that share a range."),
		lost: prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "troupe_watch_resyncs_total", Help: "Times a watch lost its buffer and went back to history.",
		}, func() float64 { return float64(c.rings.Stats().Resyncs) }),
		history: counter("troupe_watch_history_reads_total", "Bounded pieces of history read for watches that are behind."),
		historyBytes: counter("troupe_watch_history_read_bytes_total",
			"Bytes of events in the pieces of history read."),
		historyServed: counter("troupe_watch_history_served_total",
			"Times a watch that is behind used a piece of history; many share one piece."),
		buffered: computed("troupe_watch_outbox_bytes", "Bytes of encoded events that wait for watch streams.", c.buffered),
		limit: computed("troupe_watch_outbox_limit_bytes", "Bytes that the events waiting for watch streams may take now.",
			c.rings.Limit),
		crowded: counter("troupe_watch_crowded_total",
			"Times a batch was left to history because the mailbox of the hub or a group was full."),
		onTheWay: computed("troupe_watch_transit_bytes", "Bytes of batches that wait in the mailboxes of watch groups.",
			func() (bytes int64) {
				for _, g := range c.listGroups() {
					bytes += g.Bytes(actors.Normal)
				}
				return bytes
			}),
		cached: computed("troupe_watch_history_kept_bytes", "Bytes of history kept for watches that come a little later.",
			c.cache.size),
	}
}

// register enters all of them, where the caller wants metrics.
func (m *metrics) register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	for _, c := range []prometheus.Collector{
		m.sendLoop.stream, m.sendLoop.perEvent, m.sendLoop.control, m.sendLoop.progress,
		m.streams, m.watches, m.slow, m.waiting, m.events, m.encoded, m.groups, m.buffered, m.lost, m.history,
		m.historyBytes, m.historyServed, m.cached, m.crowded, m.onTheWay, m.limit,
	} {
		if err := r.Register(c); err != nil {
			return err
		}
	}
	return nil
}
