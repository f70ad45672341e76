package storeactor

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/mvcc"
)

// PrefixQuotaError is the error for a request whose puts do not fit into the quota of a prefix.
type PrefixQuotaError struct {
	Quota PrefixQuotaUse
	// Cost is about how many bytes the request would add.
	Cost int64
}

// Error implements error.
func (e *PrefixQuotaError) Error() string {
	return fmt.Sprintf("prefix quota exceeded: %q uses %d of %d bytes, history included, and the request adds %d",
		e.Quota.Prefix, e.Quota.Used, e.Quota.Limit, e.Cost)
}

// CheckPrefixQuotas returns a *PrefixQuotaError if a request would exceed the quota of a prefix, and so should not be
// proposed. It counts the rejection in a metric. Requests that are not applied yet do not count towards the usage, so
// a prefix can exceed its quota by their size.
//
// The check reads the database only for a put with ignore_value under a quota. Only in that case can it block, or
// fail with ErrViewCutOff.
func (c *Client) CheckPrefixQuotas(r *pb.InternalRaftRequest) (err error) {
	q, cost := keyspace.ExceededQuota(c.State().PrefixQuotas, r, func(key []byte) (size int64) {
		if err == nil {
			size, err = c.headBytes(key)
		}
		return size
	})
	if q == nil {
		return err
	}
	c.metrics.prefixQuotas.refusals.WithLabelValues(q.Prefix).Inc()
	return &PrefixQuotaError{Quota: *q, Cost: cost}
}

// SetPrefixQuotas replaces Config.PrefixQuotas in the store's next turn. It does not wait.
func (c *Client) SetPrefixQuotas(quotas []PrefixQuota) error {
	return c.ref.Tell(actors.Control, setPrefixQuotas{quotas})
}

func (c *Client) headBytes(key []byte) (size int64, err error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), quotaReadTimeout, ErrViewCutOff)
	defer cancel()
	_, err = c.read(ctx, func(v *View) (_ *proto.Result, err error) {
		size, err = mvcc.HeadBytes(v, key)
		return nil, err
	})
	return size, err
}

const prefixCountJob = "count prefix"

// countPrefix starts a job that counts the usage of the next prefix, if a count is due. Everything that s.machine has
// executed must already be published.
func (s *store) countPrefix(self actors.Self[backend.StoreMessage]) {
	count, walk := s.machine.NextPrefixCount(), s.walk
	if count == nil {
		return
	}
	self.Cancel(prefixCountJob, context.Canceled) // a count for the machine that an install has replaced
	self.Go(actors.Job[backend.StoreMessage]{Name: prefixCountJob, Run: func(ctx context.Context) backend.StoreMessage {
		err := walk(ctx, count.Piece)
		return prefixCounted{count: count, err: err, canceled: ctx.Err() != nil}
	}})
}

func (s *store) endPrefixCount(m prefixCounted) {
	if m.err != nil && !m.canceled {
		s.log.Warn().Err(m.err).Msg("failed to count the use of a prefix; its quota is off until the next compaction")
	}
	s.machine.EndPrefixCount(m.count, m.err == nil)
	s.changed = true
}

// prefixQuotaMetrics has one series of each metric for each quota.
type prefixQuotaMetrics struct {
	state       func() *State
	used, limit *prometheus.Desc
	refusals    *prometheus.CounterVec
}

func newPrefixQuotaMetrics(state func() *State) *prefixQuotaMetrics {
	labels := []string{"prefix"}
	return &prefixQuotaMetrics{
		state: state,
		used: prometheus.NewDesc("troupe_store_prefix_quota_used_bytes",
			"What the keys of a prefix with a quota take, history included; absent until it has been counted.", labels, nil),
		limit: prometheus.NewDesc("troupe_store_prefix_quota_limit_bytes",
			"The quota of a prefix, from --quota-prefix-bytes.", labels, nil),
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "troupe_store_prefix_quota_refusals_total",
			Help: "Requests that this member refused because of the quota of a prefix."}, labels),
	}
}

// Describe implements prometheus.Collector.
func (m *prefixQuotaMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.used
	to <- m.limit
	m.refusals.Describe(to)
}

// Collect implements prometheus.Collector.
func (m *prefixQuotaMetrics) Collect(to chan<- prometheus.Metric) {
	for _, q := range m.state().PrefixQuotas {
		to <- prometheus.MustNewConstMetric(m.limit, prometheus.GaugeValue, float64(q.Limit), q.Prefix)
		if q.Known {
			to <- prometheus.MustNewConstMetric(m.used, prometheus.GaugeValue, float64(q.Used), q.Prefix)
		}
		m.refusals.WithLabelValues(q.Prefix).Collect(to)
	}
}
