package backupactor

import (
	"errors"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/proto/backuphealth"
)

type metrics struct{ failures, gaps, written prometheus.Counter }

func newMetrics(registry prometheus.Registerer, c *Client) (m *metrics, err error) {
	var all []prometheus.Collector
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string, value func() float64) {
		all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	gauge("troupe_archive_age_seconds", "Age of the newest restorable moment; time since the start if none is known.",
		func() float64 { return c.Report().Age.Seconds() })
	gauge("troupe_archive_revision", "Revision of the newest restorable moment.",
		func() float64 { return float64(c.Report().Revision) })
	gauge("troupe_archive_restorable", "1 if the latest moment is this cluster's, and can be restored with its keys.",
		func() float64 { return number(c.Report().Restorable) })
	gauge("troupe_archive_incomplete", "1 while moments that were restorable, and have not expired, are gone.",
		func() float64 { return number(c.Report().Incomplete) })
	gauge("troupe_archive_check_age_seconds", "Time since a listing last found the chain restorable; 0 if it is not.",
		func() float64 { return c.Report().CheckAge.Seconds() })
	gauge("troupe_archive_writer", "1 if this member wrote the last segment.",
		func() float64 { return number(c.Report().Writer) })
	gauge("troupe_archive_failing", "1 if the latest attempt at a segment, a base or pruning failed, or keys differ.",
		func() float64 { return number(c.Report().Failing) })
	gauge("troupe_archive_flush_interval_seconds", "The value of --backup-flush-interval.",
		func() float64 { return c.Report().FlushInterval.Seconds() })
	for _, cause := range backuphealth.Causes() {
		all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_archive_failure_cause", Help: "1 for the cause while troupe_archive_failing is 1.",
			ConstLabels: prometheus.Labels{"cause": string(cause)},
		}, func() float64 { return number(c.Report().Cause == cause) }))
	}
	other := prometheus.NewDesc("troupe_archive_other_chain_info",
		"1 for each other chain with this cluster's ID that the member last saw in the store.", []string{"chain"}, nil)
	all = append(all, prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		for chain := range strings.FieldsSeq(c.status.Load().otherChains) {
			to <- prometheus.MustNewConstMetric(other, prometheus.GaugeValue, 1, chain)
		}
	}))
	m = &metrics{
		failures: counter("troupe_archive_failures_total", "Failed attempts at a segment, a base or pruning."),
		gaps:     counter("troupe_archive_gaps_total", "Chains that this member began after a gap."),
		written:  counter("troupe_archive_written_bytes_total", "Bytes that this member has stored in the archive."),
	}
	for _, metric := range append(all, m.failures, m.gaps, m.written) {
		err = errors.Join(err, registry.Register(metric))
	}
	return m, err
}

func (m *metrics) add(c count) {
	m.failures.Add(float64(c.failures))
	m.gaps.Add(float64(c.gaps))
	m.written.Add(float64(c.writtenBytes))
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
