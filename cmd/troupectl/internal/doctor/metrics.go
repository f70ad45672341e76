package doctor

import (
	"bytes"
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// metrics is a parsed /metrics page. A nil value has no series.
type metrics map[string]*dto.MetricFamily

func parseMetrics(page []byte) (metrics, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	return parser.TextToMetricFamilies(bytes.NewReader(page))
}

// first returns the only series of a metric, or nil.
func (m metrics) first(name string) *dto.Metric { return m.find(name, "", "") }

// find returns the first series of the named metric whose label key has the value want, or nil.
func (m metrics) find(name, key, want string) *dto.Metric {
	for _, series := range m[name].GetMetric() {
		if label(series, key) == want {
			return series
		}
	}
	return nil
}

func (m metrics) number(name string) float64 { return value(m.first(name)) }

func value(series *dto.Metric) float64 {
	return series.GetGauge().GetValue() + series.GetCounter().GetValue() + series.GetUntyped().GetValue()
}

func label(series *dto.Metric, key string) string {
	for _, pair := range series.GetLabel() {
		if pair.GetName() == key {
			return pair.GetValue()
		}
	}
	return ""
}

// labelValues returns the values that a label of a metric has on any member, sorted.
func labelValues(members []*member, name, key string) (values []string) {
	for _, m := range members {
		for _, series := range m.metrics[name].GetMetric() {
			values = append(values, label(series, key))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// state derives a member's state from its metrics. It substitutes for the Status call, which may need a login and
// therefore a quorum.
func (m metrics) state() *state {
	s := &state{
		version:   label(m.first("etcd_server_version"), "server_version"),
		hasLeader: m.number("etcd_server_has_leader") == 1,
		isLeader:  m.number("etcd_server_is_leader") == 1,
		committed: uint64(m.number("etcd_server_proposals_committed_total")),
		applied:   uint64(m.number("etcd_server_proposals_applied_total")),
		revision:  int64(m.number("etcd_debugging_mvcc_current_revision")),
		size:      int64(m.number("etcd_mvcc_db_total_size_in_bytes")),
		inUse:     int64(m.number("etcd_mvcc_db_total_size_in_use_in_bytes")),
		quota:     int64(m.number("etcd_server_quota_backend_bytes")),
	}
	for _, series := range m["etcd_debugging_server_alarms"].GetMetric() {
		if value(series) > 0 {
			s.alarms = append(s.alarms, alarm{label(series, "server_id"), label(series, "alarm_type")})
		}
	}
	return s
}

// slower returns how many observations in a histogram are certainly above limit, and how many observations there are in
// total.
func slower(series *dto.Metric, limit time.Duration) (slow, total uint64) {
	h := series.GetHistogram()
	i := slices.IndexFunc(h.GetBucket(), func(b *dto.Bucket) bool { return b.GetUpperBound() >= limit.Seconds() })
	if i < 0 {
		return 0, h.GetSampleCount()
	}
	return h.GetSampleCount() - h.Bucket[i].GetCumulativeCount(), h.GetSampleCount()
}
