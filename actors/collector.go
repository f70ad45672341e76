package actors

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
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
	s := series{emit: emit}.with("kind", k.Kind)
	s.gauge("troupe_actor_instances", "Living actors.", float64(k.Living))
	s.gauge("troupe_actor_busy_age_seconds", "Age of the oldest turn that is running now.", ageOf(k.BusySince, now))
	s.counter("troupe_actor_messages_handled_total", "Messages handled.", k.Handled)
	s.counter("troupe_actor_turns_total", "Turns taken.", k.Turns)
	s.counter("troupe_actor_restarts_total", "Restarts after a panic.", k.Restarts)
	s.histogram("troupe_actor_turn_seconds", "Duration of turns, without the first 32 of each actor.", &k.Work)
	for _, l := range k.Lanes {
		s := s.with("lane", l.Lane.String())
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
		s := s.with("name", j.Name)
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

// series emits metrics that have the same labels. A scrape has about a thousand, so they share their descriptions and
// labels, which prometheus.NewConstMetric would make and check anew for each.
type series struct {
	emit   func(prometheus.Metric)
	labels []*dto.LabelPair
}

// with returns the series that have one more label. Its name must sort after the others.
func (s series) with(name, value string) series {
	return series{s.emit, append(slices.Clip(s.labels), &dto.LabelPair{Name: &name, Value: &value})}
}

// descriptions has the *prometheus.Desc of each name.
var descriptions sync.Map

func (s series) sample(name, help string) *sample {
	desc, found := descriptions.Load(name)
	if !found {
		var labels []string
		for _, l := range s.labels {
			labels = append(labels, l.GetName())
		}
		desc, _ = descriptions.LoadOrStore(name, prometheus.NewDesc(name, help, labels, nil))
	}
	return &sample{desc: desc.(*prometheus.Desc), labels: s.labels}
}

func (s series) gauge(name, help string, value float64) {
	m := s.sample(name, help)
	m.gauge = &dto.Gauge{Value: &value}
	s.emit(m)
}

func (s series) counter(name, help string, value uint64) {
	m := s.sample(name, help)
	m.counter = &dto.Counter{Value: new(float64(value))}
	s.emit(m)
}

// histogram emits g as Prometheus has it: cumulative, in seconds.
func (s series) histogram(name, help string, g *Histogram) {
	var all [histogramBuckets - 1]struct {
		dto.Bucket
		count uint64
		bound float64
	}
	buckets := make([]*dto.Bucket, len(all))
	var seen uint64
	for i := range all {
		seen += g.Counts[i]
		b := &all[i]
		b.count, b.bound = seen, g.UpperBound(i).Seconds()
		b.CumulativeCount, b.UpperBound = &b.count, &b.bound
		buckets[i] = &b.Bucket
	}
	m := s.sample(name, help)
	m.histogram = &dto.Histogram{SampleCount: new(g.Count()), SampleSum: new(g.Sum.Seconds()), Bucket: buckets}
	s.emit(m)
}

// sample is a prometheus.Metric with one of the three values.
type sample struct {
	desc      *prometheus.Desc
	labels    []*dto.LabelPair
	gauge     *dto.Gauge
	counter   *dto.Counter
	histogram *dto.Histogram
}

// Desc implements prometheus.Metric.
func (m *sample) Desc() *prometheus.Desc { return m.desc }

// Write implements prometheus.Metric.
func (m *sample) Write(out *dto.Metric) error {
	out.Label = m.labels
	out.Gauge, out.Counter, out.Histogram = m.gauge, m.counter, m.histogram
	return nil
}
