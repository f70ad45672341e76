package kubernetes

import (
	"errors"
	"fmt"
	"math"
	"time"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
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

// percent returns NaN for a server without such actors.
func (b busyShare) percent(before, after report.Values, elapsed time.Duration) float64 {
	turns := fmt.Sprintf("troupe_actor_turn_seconds_sum{kind=%q}", b.kind)
	if _, ok := after[turns]; !ok {
		return math.NaN()
	}
	seconds := after[turns] - before[turns]
	seconds -= after[b.without] - before[b.without]
	return 100 * max(seconds, 0) / elapsed.Seconds()
}

func busyKeys() (keys []string) {
	for _, b := range busyShares {
		keys = append(keys, b.key())
	}
	return keys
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
	before, errBefore := rpc.Scrape(k.Server.HTTPClient(), k.Server.URL)
	begin := time.Now()
	return func() {
		after, errAfter := rpc.Scrape(k.Server.HTTPClient(), k.Server.URL)
		elapsed := time.Since(begin)
		err := errors.Join(errBefore, errAfter)
		if err == nil && after["etcd_server_is_leader"] != 1 {
			err = errors.New("the leader has changed")
		}
		if err != nil {
			k.Note("no busy shares: %v", err)
			after = nil
		}
		for _, b := range busyShares {
			k.Set(b.key(), b.percent(before, after, elapsed))
		}
	}
}
