// Package metricset creates Prometheus metrics and registers them together, so that code need not list its metrics a
// second time to register them.
package metricset

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// Set lists the metrics that its methods have created. Callers may append other collectors.
type Set []prometheus.Collector

func add[C prometheus.Collector](s *Set, c C) C {
	*s = append(*s, c)
	return c
}

// Counter adds a counter.
func (s *Set) Counter(name, help string) prometheus.Counter {
	return add(s, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

// Gauge adds a gauge.
func (s *Set) Gauge(name, help string) prometheus.Gauge {
	return add(s, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

// GaugeFunc adds a gauge that is read at each scrape.
func (s *Set) GaugeFunc(name, help string, value func() float64) {
	add(s, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

// Histogram adds a histogram.
func (s *Set) Histogram(name, help string, buckets []float64) prometheus.Histogram {
	return add(s, prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}))
}

// Register registers all metrics of the set with r. It does nothing if r is nil.
func (s *Set) Register(r prometheus.Registerer) (err error) {
	if r == nil {
		return nil
	}
	for _, c := range *s {
		err = errors.Join(err, r.Register(c))
	}
	return err
}
