package backend

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/metricset"
)

// fileMetrics are the metrics of the file and of what backend does with it. Names, labels and buckets are etcd 3.7's.
type fileMetrics struct {
	commit, rebalance, spill, write prometheus.Histogram
	hash, hashRevision              prometheus.Histogram
	compactionPause, compactionAll  prometheus.Histogram
	compactionLast, lastCheck       prometheus.Gauge
	compactionKeys                  prometheus.Counter
	viewsCutOff                     prometheus.Counter
	defrag, snapshot                prometheus.Histogram
	defragInflight, snapshotsOpen   prometheus.Gauge
}

// newFileMetrics makes and registers them; a nil registerer leaves them unregistered.
func newFileMetrics(
	reg prometheus.Registerer, file dbfile.File, status *atomic.Pointer[FileStatus],
) (*fileMetrics, error) {
	var set metricset.Set
	disk := prometheus.ExponentialBuckets(0.001, 2, 14)
	m := &fileMetrics{
		commit: set.Histogram("etcd_disk_backend_commit_duration_seconds",
			"The latency distributions of commit called by backend.", disk),
		rebalance: set.Histogram("etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
			"The latency distributions of commit.rebalance called by bboltdb backend.", disk),
		spill: set.Histogram("etcd_debugging_disk_backend_commit_spill_duration_seconds",
			"The latency distributions of commit.spill called by bboltdb backend.", disk),
		write: set.Histogram("etcd_debugging_disk_backend_commit_write_duration_seconds",
			"The latency distributions of commit.write called by bboltdb backend.", disk),
		hash: set.Histogram("etcd_mvcc_hash_duration_seconds",
			"The latency distribution of storage hash operation.", prometheus.ExponentialBuckets(0.01, 2, 15)),
		hashRevision: set.Histogram("etcd_mvcc_hash_rev_duration_seconds",
			"The latency distribution of storage hash by revision operation.", prometheus.ExponentialBuckets(0.01, 2, 15)),
		compactionPause: set.Histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
			"Bucketed histogram of db compaction pause duration.", prometheus.ExponentialBuckets(1, 2, 13)),
		compactionAll: set.Histogram("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
			"Bucketed histogram of db compaction total duration.", prometheus.ExponentialBuckets(100, 2, 14)),
		compactionLast: set.Gauge("etcd_debugging_mvcc_db_compaction_last",
			"The unix time of the last db compaction."),
		compactionKeys: set.Counter("etcd_debugging_mvcc_db_compaction_keys_total",
			"Total number of db keys compacted."),
		lastCheck: set.Gauge("troupe_database_last_check_timestamp_seconds",
			"When the whole database last passed its check, at the start or in the daily scrub."),
		viewsCutOff: set.Counter("troupe_store_file_views_cut_off_total",
			"Read handles ended because they were too old."),
		defrag: set.Histogram("etcd_disk_backend_defrag_duration_seconds",
			"The latency distribution of backend defragmentation.", prometheus.ExponentialBuckets(0.1, 2, 13)),
		snapshot: set.Histogram("etcd_disk_backend_snapshot_duration_seconds",
			"The latency distribution of backend snapshots.", prometheus.ExponentialBuckets(0.01, 2, 17)),
		defragInflight: set.Gauge("etcd_disk_defrag_inflight",
			"Whether or not defrag is active on the member. 1 means active, 0 means not."),
		snapshotsOpen: set.Gauge("troupe_store_snapshots_open",
			"Snapshots that wait, are being made or are being downloaded."),
	}
	// These read the file when they are asked; a file that was closed keeps its last sizes.
	set.GaugeFunc("etcd_mvcc_db_total_size_in_bytes",
		"Total size of the underlying database physically allocated in bytes.",
		func() float64 { return float64(file.Sizes().Total) })
	set.GaugeFunc("etcd_mvcc_db_total_size_in_use_in_bytes",
		"Total size of the underlying database logically in use in bytes.",
		func() float64 { return float64(file.Sizes().InUse) })
	set.GaugeFunc("etcd_mvcc_db_open_read_transactions", "The number of currently open read transactions",
		func() float64 { return float64(file.OpenViews()) })
	set.GaugeFunc("troupe_store_disk_full", "1 while the disk of the database file has no space left, else 0.",
		func() float64 {
			if status.Load().Full() {
				return 1
			}
			return 0
		})
	return m, set.Register(reg)
}

func (m *fileMetrics) committed(s dbfile.CommitStats) {
	m.commit.Observe(s.Total.Seconds())
	m.rebalance.Observe(s.Rebalance.Seconds())
	m.spill.Observe(s.Spill.Seconds())
	m.write.Observe(s.Write.Seconds())
}

// Milliseconds gives whole milliseconds, as etcd's histograms count them.
func Milliseconds(d time.Duration) float64 { return float64(d.Milliseconds()) }
