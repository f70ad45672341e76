package actors

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// collector walks the actors at scrape time. Nothing is counted twice for it, and nothing is registered per actor.
//
// Labels are kind, lane and a job's name, never an instance: depths and counters are summed over the actors of a kind,
// high-water marks and ages are the greatest of them.
type collector struct{ sys *System }

// Collector gives the metrics of this system. Register it once, on the registry of the process.
func (s *System) Collector() prometheus.Collector { return collector{s} }

// Describe lists the metrics: those of a kind that has a lane and a job.
func (collector) Describe(out chan<- *prometheus.Desc) {
	example := KindStats{Lanes: make([]LaneSums, 1), Jobs: make([]JobSums, 1)}
	example.collect(time.Time{}, func(m prometheus.Metric) { out <- m.Desc() })
}

// Collect sums up the actors by kind.
func (c collector) Collect(out chan<- prometheus.Metric) {
	picture := c.sys.Picture(0)
	for _, k := range picture.Kinds {
		k.collect(picture.At, func(m prometheus.Metric) { out <- m })
	}
}

func (k *KindStats) collect(now time.Time, emit func(prometheus.Metric)) {
	s := series{emit, []string{"kind"}, []string{k.Kind}}
	s.gauge("troupe_actor_instances", "Living actors.", float64(k.Living))
	s.gauge("troupe_actor_busy_age_seconds", "Age of the oldest turn that is running now.", ageOf(k.BusySince, now))
	s.counter("troupe_actor_messages_handled_total", "Messages handled.", k.Handled)
	s.counter("troupe_actor_turns_total", "Turns taken.", k.Turns)
	s.counter("troupe_actor_restarts_total", "Restarts after a panic.", k.Restarts)
	s.histogram("troupe_actor_turn_seconds", "Duration of turns, without the first 32 of each actor.", &k.Work)
	for _, l := range k.Lanes {
		s := series{emit, []string{"kind", "lane"}, []string{k.Kind, l.Lane.String()}}
		s.gauge("troupe_actor_mailbox_depth", "Messages that wait in the mailboxes of this kind.", float64(l.Depth))
		s.gauge("troupe_actor_mailbox_bytes", "Bytes that wait in the mailboxes of this kind.", float64(l.Bytes))
		s.gauge("troupe_actor_mailbox_high_water", "Greatest depth that a mailbox of this kind has had.",
			float64(l.HighWater))
		s.counter("troupe_actor_mailbox_admitted_total", "Messages that were given a place.", l.Admitted)
		s.counter("troupe_actor_mailbox_rejected_total", "Messages refused because the mailbox was full.", l.Rejected)
		s.counter("troupe_actor_mailbox_dropped_total", "Messages discarded because the mailbox was full.", l.Dropped)
		s.counter("troupe_actor_mailbox_coalesced_total", "Messages merged into a waiting one.", l.Coalesced)
		s.counter("troupe_actor_feed_resyncs_total", "Messages replaced by a marker from which the receiver reads again.",
			l.Resynced)
		s.counter("troupe_actor_mailbox_whispered_total", "Messages admitted that woke nobody.", l.Whispered)
		s.counter("troupe_actor_mailbox_aborted_total",
			"Messages admitted and then abandoned by a stop, a panic or a restart.", l.Aborted)
		s.histogram("troupe_actor_wait_seconds", "Time from admission to the turn, of one message in 64.", &l.Wait)
	}
	for _, j := range k.Jobs {
		// Prometheus has its own label "job", and would rename ours.
		s := series{emit, []string{"kind", "name"}, []string{k.Kind, j.Name}}
		s.counter("troupe_actor_jobs_started_total", "Jobs started.", j.Started)
		s.gauge("troupe_actor_jobs_running", "Jobs that are running now.", float64(j.Running))
		s.gauge("troupe_actor_jobs_stuck", "Running jobs that have made no progress for longer than they should.",
			float64(j.Stuck))
		s.gauge("troupe_actor_job_age_seconds", "Age of the oldest job that is running now.", ageOf(j.Since, now))
	}
}

// ageOf returns seconds, and 0 for the zero time.
func ageOf(since, now time.Time) float64 {
	if since.IsZero() {
		return 0
	}
	return max(now.Sub(since).Seconds(), 0)
}

// series emits metrics that have the same labels.
type series struct {
	emit           func(prometheus.Metric)
	labels, values []string
}

func (s series) desc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, s.labels, nil)
}

func (s series) gauge(name, help string, value float64) {
	s.emit(prometheus.MustNewConstMetric(s.desc(name, help), prometheus.GaugeValue, value, s.values...))
}

func (s series) counter(name, help string, value uint64) {
	s.emit(prometheus.MustNewConstMetric(s.desc(name, help), prometheus.CounterValue, float64(value), s.values...))
}

// histogram emits g as Prometheus has it: cumulative, in seconds.
func (s series) histogram(name, help string, g *Histogram) {
	buckets := make(map[float64]uint64, histogramBuckets)
	var seen uint64
	for i, n := range g.Counts[:histogramBuckets-1] {
		seen += n
		buckets[g.UpperBound(i).Seconds()] = seen
	}
	s.emit(prometheus.MustNewConstHistogram(s.desc(name, help), g.Count(), g.Sum.Seconds(), buckets, s.values...))
}
