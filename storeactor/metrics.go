package storeactor

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/storeactor/internal/applymetrics"
	"troupe/storeactor/internal/metricset"
	"troupe/storeactor/internal/mvcc"
)

// storeMetrics are the counters of the store, under etcd's names. Those that follow the published state are functions
// of it and cost nothing while nobody looks.
type storeMetrics struct {
	ranges, puts, deletes, txns prometheus.Counter
	putBytes                    prometheus.Gauge
	slowApplies                 prometheus.Counter
	applies                     *applymetrics.Histogram
	indexCompaction             prometheus.Histogram
	prefixQuotas                *prefixQuotaMetrics
}

func newStoreMetrics(registry prometheus.Registerer, state func() *State) (*storeMetrics, error) {
	var set metricset.Set
	m := &storeMetrics{
		ranges:  set.Counter("etcd_mvcc_range_total", "Total number of ranges seen by this member."),
		puts:    set.Counter("etcd_mvcc_put_total", "Total number of puts seen by this member."),
		deletes: set.Counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member."),
		txns:    set.Counter("etcd_mvcc_txn_total", "Total number of txns seen by this member."),
		putBytes: set.Gauge("etcd_debugging_mvcc_total_put_size_in_bytes",
			"The total size of put kv pairs seen by this member."),
		slowApplies: set.Counter("etcd_server_slow_apply_total",
			"The total number of slow apply requests (likely overloaded from slow disk)."),
		applies: applymetrics.NewHistogram(), prefixQuotas: newPrefixQuotaMetrics(state),
		indexCompaction: set.Histogram("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
			"Bucketed histogram of index compaction pause duration.", prometheus.ExponentialBuckets(0.5, 2, 14)),
	}
	set = append(set, m.applies, m.prefixQuotas)
	set.GaugeFunc("etcd_debugging_mvcc_keys_total", "Total number of keys.",
		func() float64 { return float64(state().Keys) })
	set.GaugeFunc("etcd_debugging_mvcc_current_revision", "The current revision of store.",
		func() float64 { return float64(state().Revision) })
	set.GaugeFunc("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction in store.",
		func() float64 { return float64(state().Compacted) })
	set.GaugeFunc("etcd_debugging_auth_revision", "The current revision of auth store.",
		func() float64 { return float64(max(state().AuthRevision, 1)) }) // etcd begins with 1
	if err := set.Register(registry); err != nil {
		return nil, fmt.Errorf("register the store's metrics: %w", err)
	}
	return m, nil
}

func (m *storeMetrics) add(t *mvcc.Tally) {
	add := func(to interface{ Add(float64) }, n int) {
		if n > 0 {
			to.Add(float64(n))
		}
	}
	add(m.ranges, t.Ranges)
	add(m.puts, t.Puts)
	add(m.deletes, t.Deletes)
	add(m.txns, t.Txns)
	add(m.putBytes, t.PutBytes)
}
