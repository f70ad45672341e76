package raftactor

import (
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// metrics are raft's numbers, under etcd's names. What is in the published status is read from there at a scrape, so
// that a turn does not pay for it.
type metrics struct {
	pending           atomic.Int64
	awaitingSpace     atomic.Int64
	awaitingIndex     atomic.Int64
	awaitingChange    atomic.Int64
	installing        atomic.Bool
	leaderChanges     prometheus.Counter
	failed            prometheus.Counter
	slowReads         prometheus.Counter
	failedReads       prometheus.Counter
	heartbeatFailures prometheus.Counter
	fastFailovers     prometheus.Counter
	repeated          prometheus.Counter
	promotions        prometheus.Counter
	promotionsFailed  *prometheus.CounterVec
	automaticChanges  *prometheus.CounterVec
	placements        *prometheus.CounterVec
	priority          prometheus.Gauge
}

// newMetrics makes the metrics of a member and registers them with r, which may be nil for none.
// status is what raft published last, applied the index that the store has published.
func newMetrics(r prometheus.Registerer, member proto.MemberID, status func() *proto.RaftStatus,
	applied func() proto.Index) (*metrics, error) {
	all := prometheus.NewRegistry()
	declare := promauto.With(all)
	counter := func(name, help string) prometheus.Counter {
		return declare.NewCounter(prometheus.CounterOpts{Name: "etcd_server_" + name, Help: help})
	}
	m := &metrics{
		leaderChanges:     counter("leader_changes_seen_total", "Changes of the leader that this member has seen."),
		failed:            counter("proposals_failed_total", "Proposals that were refused, timed out or abandoned."),
		slowReads:         counter("slow_read_indexes_total", "Times that reads got no index within the request timeout."),
		failedReads:       counter("read_indexes_failed_total", "Reads that were refused an index."),
		heartbeatFailures: counter("heartbeat_send_failures_total", "Heartbeats that were sent too late."),
		promotions:        counter("learner_promote_successes", "Learners that this member, leading, gave a vote."),
		promotionsFailed: declare.NewCounterVec(prometheus.CounterOpts{Name: "etcd_server_learner_promote_failures",
			Help: "Promotions that failed while this member led, by reason."}, []string{"Reason"}),
		fastFailovers: declare.NewCounter(prometheus.CounterOpts{Name: "troupe_raft_fast_failovers_total",
			Help: "Times that this member gave up its leader because it refused connections."}),
		repeated: declare.NewCounter(prometheus.CounterOpts{Name: "troupe_raft_proposals_repeated_total",
			Help: "Proposals of this member that were lost with a leader, and proposed again."}),
		automaticChanges: declare.NewCounterVec(prometheus.CounterOpts{Name: "troupe_raft_automatic_member_changes_total",
			Help: "Membership changes that this member decided and applied as leader."}, []string{"action"}),
		placements: newPlacementTransfers(),
		priority: declare.NewGauge(prometheus.GaugeOpts{Name: "troupe_raft_leader_priority",
			Help: "This member's --leader-priority."}),
	}
	if r == nil {
		return m, nil
	}
	id := declare.NewGaugeVec(prometheus.GaugeOpts{
		Name: "etcd_server_id", Help: "The id of this member, in hex.",
	}, []string{"server_id"})
	id.WithLabelValues(member.String()).Set(1)
	all.MustRegister(m.placements)
	m.declareGauges(declare, status, applied)
	return m, r.Register(all)
}

// declareGauges adds the numbers that a scrape reads. Some are counters by name and gauges by type, as in etcd.
func (m *metrics) declareGauges(declare promauto.Factory, status func() *proto.RaftStatus, applied func() proto.Index) {
	gauge := func(name, help string, f func() float64) {
		declare.NewGaugeFunc(prometheus.GaugeOpts{Name: "etcd_server_" + name, Help: help}, f)
	}
	flag := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}
	gauge("has_leader", "Whether a leader is known.", func() float64 { return flag(status().Leader != 0) })
	gauge("is_leader", "Whether this member leads.", func() float64 { return flag(status().IsLeader()) })
	gauge("is_learner", "Whether this member has no vote.", func() float64 { return flag(status().Learner) })
	gauge("proposals_committed_total", "The index up to which entries are committed.",
		func() float64 { return float64(status().Commit) })
	gauge("proposals_applied_total", "The index up to which entries are applied.",
		func() float64 { return float64(applied()) })
	gauge("proposals_pending", "Proposals of this member that are not committed.",
		func() float64 { return float64(m.pending.Load()) })
	declare.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_raft_log_full", Help: "Whether writes are refused because the disk of the log is full.",
	}, func() float64 { return flag(status().LogFull) })
	gauge("snapshot_apply_in_progress_total", "Whether a snapshot is being installed.",
		func() float64 { return flag(m.installing.Load()) })
}

// count adds what a turn has seen.
func (m *metrics) count(t raftcore.Tally, pending int) {
	m.pending.Store(int64(pending))
	if t == (raftcore.Tally{}) {
		return
	}
	m.leaderChanges.Add(float64(t.LeaderChanges))
	m.failed.Add(float64(t.FailedProposals))
	m.repeated.Add(float64(t.RepeatedProposals))
	m.slowReads.Add(float64(t.SlowReads))
	m.failedReads.Add(float64(t.FailedReads))
	m.heartbeatFailures.Add(float64(t.LateTicks))
}

// promotionReasons are the ends of promotions that are counted as failures, as etcd does: what a leader has found.
var promotionReasons = []error{ErrMemberNotFound, ErrMemberRemoved, ErrMemberNotLearner, ErrLearnerNotReady,
	ErrNotEnoughStarted}

// promoted counts the end of a promotion.
func (m *metrics) promoted(err error) {
	if err == nil {
		m.promotions.Inc()
		return
	}
	for _, reason := range promotionReasons {
		if errors.Is(err, reason) {
			m.promotionsFailed.WithLabelValues(reason.Error()).Inc()
		}
	}
}

func (m *metrics) countWaiting(space, reads, changes int) {
	m.awaitingSpace.Store(int64(space))
	m.awaitingIndex.Store(int64(reads))
	m.awaitingChange.Store(int64(changes))
}

// Queues returns how many calls have left the mailbox and still wait, by what they wait for. It never waits.
func (c *Client) Queues() map[string]int64 {
	m := c.metrics
	return map[string]int64{"commit": m.pending.Load(), "wal_space": m.awaitingSpace.Load(),
		"read_index": m.awaitingIndex.Load(), "cluster_change": m.awaitingChange.Load()}
}
