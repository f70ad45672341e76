// Package snapshotactor writes a member's scheduled backups. Only its own goroutines touch the backup directory, and
// nothing waits for them, so that a stalled backup disk cannot delay the member.
package snapshotactor

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
)

// The delay after a failure doubles between these, but never exceeds the interval.
const retryMin, retryMax = 10 * time.Second, 15 * time.Minute

// Config configures a Scheduler.
type Config struct {
	Dir      string
	Interval time.Duration
	// Keep is how many backups to keep; 0 keeps all.
	Keep int
	// Name is the member's name.
	Name string
	// SeriesFile is the path in the data directory that holds the ID by which the member recognizes its backups.
	SeriesFile string
	Source     Source
	Log        zerolog.Logger
}

// Scheduler takes a backup whenever the newest one is older than the interval.
type Scheduler struct {
	cfg      Config
	newest   atomic.Pointer[time.Time] // of the newest backup, or the start
	failures prometheus.Counter
	failing  prometheus.Gauge
}

// New registers the metrics. It does no I/O.
func New(c Config, registry prometheus.Registerer) *Scheduler {
	s := &Scheduler{
		cfg: c,
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "troupe_backup_failures_total", Help: "Scheduled backups that failed.",
		}),
		failing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "troupe_backup_failing", Help: "1 if the latest scheduled backup failed.",
		}),
	}
	s.newest.Store(new(time.Now()))
	registry.MustRegister(s.failures, s.failing,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_backup_age_seconds", Help: "Age of the newest good backup; time since the start if there is none.",
		}, func() float64 { return s.age().Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_backup_interval_seconds", Help: "The value of --backup-interval.",
		}, c.Interval.Seconds))
	return s
}

func (s *Scheduler) age() time.Duration { return time.Since(*s.newest.Load()) }

// Run takes backups from when ready is closed until ctx ends. It may block for as long as the backup disk does.
func (s *Scheduler) Run(ctx context.Context, ready <-chan struct{}) {
	due := time.NewTimer(s.resume(ctx))
	defer due.Stop()
	select {
	case <-ready:
	case <-ctx.Done():
		return
	}
	for retry := retryMin; ctx.Err() == nil; {
		select {
		case <-due.C:
		case <-ctx.Done():
			return
		}
		if s.attempt(ctx) {
			// A backup that takes longer than the interval is still followed by a pause.
			due.Reset(max(s.cfg.Interval-s.age(), s.cfg.Interval/2))
			retry = retryMin
		} else {
			due.Reset(min(retry, s.cfg.Interval))
			retry = min(2*retry, retryMax)
		}
	}
}

// resume finds the newest backup of earlier runs and returns the time until the next one.
func (s *Scheduler) resume(ctx context.Context) time.Duration {
	series, err := openSeries(ctx, &s.cfg)
	if err != nil || len(series.files) == 0 {
		return 0 // the first attempt reports the error
	}
	age := time.Since(series.newest().taken)
	if age < 0 {
		return 0 // the clock went back, so the age is unknown
	}
	s.newest.Store(new(time.Now().Add(-age))) // on the monotonic clock from here on
	return s.cfg.Interval - age
}
