package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/harness"
)

const busyTarget = 50 // percent

// busyShare is the share of the wall time that the actors of a kind spend in turns.
type busyShare struct {
	kind, detail string
	// without names a metric whose seconds are subtracted.
	without string
}

var busyShares = []busyShare{
	{kind: "raft"},
	{kind: "raft/wal"},
	{kind: "raft/wal", detail: " without fsync", without: "etcd_disk_wal_fsync_duration_seconds_sum"},
	{kind: "raft/apply"},
	{kind: "store"},
	{kind: "backend"},
	{
		kind: "backend", detail: " without page writes and fsync",
		without: "etcd_debugging_disk_backend_commit_write_duration_seconds_sum",
	},
	{kind: "watch/hub"},
	// The metrics sum over a kind, so this is an upper bound for the busiest group.
	{kind: "watch/group", detail: " (sum of all)"},
}

func (b busyShare) key() string { return "busy " + b.kind + b.detail }

func (b busyShare) metric() string {
	return fmt.Sprintf("troupe_actor_turn_seconds_sum{kind=%q}", b.kind)
}

// scrape is a member's metrics at one moment.
type scrape struct {
	at     time.Time
	values report.Values
}

// percent measures from the first scrape in which the actor's turns count to the last one. The metric leaves out an
// actor's first 32 turns, so an earlier start would subtract the fsyncs of turns that were never added. Without such a
// scrape, as for etcd, it returns NaN.
func (b busyShare) percent(earlier []scrape, last scrape) float64 {
	for _, first := range earlier {
		if first.values[b.metric()] > 0 {
			seconds := last.values[b.metric()] - first.values[b.metric()]
			seconds -= last.values[b.without] - first.values[b.without]
			return 100 * seconds / last.at.Sub(first.at).Seconds()
		}
	}
	return math.NaN()
}

func busyFigures() (figures []report.Figure) {
	for _, b := range busyShares {
		figures = append(figures, report.Figure{
			Key: b.key(), Title: fmt.Sprintf("busy share of `%s`%s, %%", b.kind, b.detail), Digits: 1,
			Target: report.AtMost(b.key(), busyTarget),
		})
	}
	return figures
}

// watchActors returns a function that records the busy shares since this call. They are those of the first member,
// which starts as the leader.
func (k *kubeRun) watchActors() (record func()) {
	ctx, stop := context.WithCancel(k.Ctx)
	scraped := make(chan []scrape, 1)
	go func() { scraped <- k.scrapeUntilCounted(ctx) }()
	return func() {
		stop()
		earlier := <-scraped
		last, err := k.scrape()
		if err == nil && last.values["etcd_server_is_leader"] != 1 {
			err = errors.New("the leader has changed")
		}
		if err != nil {
			k.Note("no busy shares: %v", err)
			earlier = nil
		}
		for _, b := range busyShares {
			k.Set(b.key(), b.percent(earlier, last))
		}
	}
}

// scrapeUntilCounted scrapes every second until the turns of all actors count.
func (k *kubeRun) scrapeUntilCounted(ctx context.Context) (all []scrape) {
	if k.Server.Kind == harness.Etcd {
		return nil
	}
	for {
		if now, err := k.scrape(); err == nil {
			all = append(all, now)
			if !slices.ContainsFunc(busyShares, func(b busyShare) bool { return now.values[b.metric()] == 0 }) {
				return all
			}
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return all
		}
	}
}

func (k *kubeRun) scrape() (scrape, error) {
	values, err := rpc.Scrape(k.Server.HTTPClient(), k.Server.URL)
	return scrape{time.Now(), values}, err
}
