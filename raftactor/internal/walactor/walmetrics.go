package walactor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"
)

// LogMetrics are the metrics of the log and of the snapshot files, named as etcd names them.
type LogMetrics struct {
	fsync     prometheus.Histogram
	write     prometheus.Histogram
	bytes     prometheus.Gauge
	snapFsync prometheus.Histogram
	snapSave  prometheus.Histogram
	// snapMarshal measures the encoding of a snapshot.
	snapMarshal prometheus.Histogram
	// snapFileFsync and snapFileSave measure database files that other members send.
	snapFileFsync, snapFileSave prometheus.Histogram

	catchUpBytes  prometheus.Counter
	retainedBytes prometheus.Gauge
}

// NewLogMetrics makes the metrics and registers them with r, which may be nil for none.
func NewLogMetrics(r prometheus.Registerer) (*LogMetrics, error) {
	all := prometheus.NewRegistry()
	declare := promauto.With(all)
	buckets := prometheus.ExponentialBuckets(0.001, 2, 14) // etcd's: 1 ms doubling to 8.192 s
	histogram := func(name, help string) prometheus.Histogram {
		return declare.NewHistogram(prometheus.HistogramOpts{
			Namespace: "etcd", Name: name, Help: help, Buckets: buckets,
		})
	}
	m := &LogMetrics{
		fsync:       histogram("disk_wal_fsync_duration_seconds", "Latency of the log's fsyncs."),
		write:       histogram("disk_wal_write_duration_seconds", "Latency of the log's writes."),
		snapFsync:   histogram("snap_fsync_duration_seconds", "Latency of making a snapshot file durable."),
		snapSave:    histogram("debugging_snap_save_total_duration_seconds", "Latency of saving a snapshot."),
		snapMarshal: histogram("debugging_snap_save_marshalling_duration_seconds", "Latency of encoding a snapshot."),
		snapFileFsync: histogram("snap_db_fsync_duration_seconds",
			"Latency of making a database file from another member durable."),
		snapFileSave: declare.NewHistogram(prometheus.HistogramOpts{
			Namespace: "etcd", Name: "snap_db_save_total_duration_seconds",
			Help: "Latency of taking a database file from another member.", Buckets: prometheus.ExponentialBuckets(0.1, 2, 10),
		}),
		catchUpBytes: declare.NewCounter(prometheus.CounterOpts{
			Name: "troupe_wal_catchup_bytes_total", Help: "Bytes of entries read from the WAL for members that are behind.",
		}),
		retainedBytes: declare.NewGauge(prometheus.GaugeOpts{
			Name: "troupe_wal_retained_bytes", Help: "Bytes of WAL segments beyond --max-wals that no start needs.",
		}),
		bytes: declare.NewGauge(prometheus.GaugeOpts{
			Namespace: "etcd", Name: "disk_wal_write_bytes_total", Help: "Bytes written to the log.",
		}),
	}
	if r == nil {
		return m, nil
	}
	if err := r.Register(all); err != nil {
		return nil, err
	}
	return m, nil
}

// Meter measures with a clock that the shell passes in.
type Meter struct {
	Metrics *LogMetrics
	Now     func() time.Time
	Log     zerolog.Logger
}

// StartWrite begins a write of that many bytes; the result ends it.
func (m *Meter) StartWrite(bytes int) func() {
	m.Metrics.bytes.Add(float64(bytes))
	return m.start(m.Metrics.write)
}

// slowSync is etcd's threshold for its warning.
const slowSync = time.Second

// StartSync begins a sync of the log. Scripts count the warning, and read its fields by position.
func (m *Meter) StartSync() func() {
	begin := m.Now()
	return func() {
		took := m.Now().Sub(begin)
		m.Metrics.fsync.Observe(took.Seconds())
		if took > slowSync {
			m.Log.Warn().Stringer("took", took).Stringer("expected-duration", slowSync).Msg("slow fdatasync")
		}
	}
}

// StartDatabaseSave begins saving a database that another member sends.
func (m *Meter) StartDatabaseSave() func() { return m.start(m.Metrics.snapFileSave) }

// StartDatabaseSync begins the sync of that database.
func (m *Meter) StartDatabaseSync() func() { return m.start(m.Metrics.snapFileFsync) }

func (m *Meter) start(h prometheus.Histogram) func() {
	begin := m.Now()
	return func() { h.Observe(m.Now().Sub(begin).Seconds()) }
}
