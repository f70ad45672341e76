// Package snapshotactor is the actor that writes a member's scheduled backups. A backup consists of three jobs in a
// row: list the backup directory, take and check a snapshot, and write the snapshot to a file.
//
// Only the jobs access the backup directory, and stopping the actor does not wait for them. So a stalled backup disk
// cannot delay the member.
package snapshotactor

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/storeactor"
)

// mailbox is large enough for one message each from Client.Ready, the two timers and the running job.
var mailbox = actors.Bound{Messages: 16, Bytes: 16 << 10}

// Config configures the actor.
type Config struct {
	Dir      string
	Interval time.Duration
	// Keep is how many backups to keep; 0 keeps all.
	Keep int
	// Name is the member's name.
	Name string
	// SeriesFile is the path of a file in the data directory. The file holds the random ID by which the member recognizes
	// its own backups.
	SeriesFile string
	// Disks are the member's data and WAL file systems, which a backup must not fill.
	Disks   snapshotfile.MemberDisks
	Source  Source
	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Source is the member that is backed up.
type Source interface {
	// Snapshot returns the database with every write that the cluster has acknowledged. It fails without a quorum.
	Snapshot(ctx context.Context) (Snapshot, error)
	// DiskFull reports whether the WAL or the database is out of space. It does not wait.
	DiskFull() bool
}

// Snapshot is the database as of one commit. Close may be called twice, and during ReadAt.
type Snapshot interface {
	io.ReaderAt
	io.Closer
	Size() int64
	Inspect() (storeactor.DatabaseInfo, error)
}

// Client is the handle through which other code controls the actor.
type Client struct {
	ref      actors.Ref[message]
	clock    actors.Clock
	newest   atomic.Pointer[time.Time] // when the newest backup was taken, or else when the actor started
	failures prometheus.Counter
	failing  prometheus.Gauge
}

// Spawn starts the actor. Once Client.Ready has been called, the actor takes a backup whenever the newest backup is
// older than the interval.
func Spawn(sys *actors.System, cfg Config) (c *Client, err error) {
	c = &Client{
		clock: sys.Clock(),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "troupe_backup_failures_total", Help: "Scheduled backups that failed.",
		}),
		failing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "troupe_backup_failing", Help: "1 if the latest scheduled backup failed.",
		}),
	}
	c.newest.Store(new(c.clock.Now()))
	cfg.Metrics.MustRegister(c.failures, c.failing,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_backup_age_seconds", Help: "Age of the newest good backup; time since the start if there is none.",
		}, func() float64 { return c.age().Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "troupe_backup_interval_seconds", Help: "The value of --backup-interval.",
		}, cfg.Interval.Seconds))
	c.ref, err = sys.Spawn(actors.Spec[message]{
		Name: "backup", Policy: actors.Reject[message](mailbox), Tick: func(int) message { return ready{} },
		Behavior: func() actors.Behavior[message] { return &actor{cfg: &cfg, client: c, retry: retryMin} },
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Client) age() time.Duration { return c.clock.Now().Sub(*c.newest.Load()) }

// Ready tells the actor that the member serves clients, so that backups may begin. It may be called more than once.
func (c *Client) Ready() { c.ref.Tick() }

// Retire begins to stop the actor, like Stop, but does not wait.
func (c *Client) Retire() { c.ref.Retire() }

// Stop ends the actor, and cancels a backup that is under way.
func (c *Client) Stop(ctx context.Context) error { return c.ref.Stop(ctx) }
