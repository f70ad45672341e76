// Package capacity finds the largest size of a load that a member serves without an error in a memory cgroup.
package capacity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// Name selects the scenario.
	Name = "capacity"
	// Title describes it in the list.
	Title = "the largest size of six loads that a member serves in 256 MiB and in 1 GiB"

	// leadMax ends troupe's search at this multiple of etcd's size. The question is whether it keeps up.
	leadMax = 2
)

// result is what a search found.
type result struct {
	// size is the largest that was served, and peakMiB the most anonymous memory up to then.
	size    int
	peakMiB float64
	// beyond is what happened at the smallest size that failed.
	beyond outcome
}

// outcome is how a size ended.
type outcome string

const (
	// untried is beyond a search that reached its limit.
	untried outcome = "-"
	served  outcome = "served"
	errored outcome = "errors"
	killed  outcome = "killed"
)

// results has a result for each server of a row that was measured.
type results map[harness.Kind]result

// Run measures the rows that the flags select, and prints their table.
func Run(o runner.Options, at report.Section) error {
	rows, err := chooseRows(o.Rows)
	if err != nil {
		return err
	}
	// An interrupted run still stops its member, and removes its data and its cgroup.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	o.Rounds = cmp.Or(o.Rounds, 1)
	var all []results
	for _, r := range rows {
		var found results
		found, err = measureRow(ctx, o, r)
		if err != nil {
			break
		}
		all = append(all, found)
	}
	text := table(rows, all, o.Reference(), o.Rounds)
	fmt.Println(text)
	if o.Etcd {
		fmt.Println(table(rows, all, harness.Baseline, o.Rounds))
	}
	if err != nil || o.Out == "" {
		return err
	}
	return o.Publish(at, text)
}

// measureRow measures etcd first, because the other searches begin at its size.
func measureRow(ctx context.Context, o runner.Options, r row) (results, error) {
	found := results{}
	anchor := r.guess
	for _, kind := range []harness.Kind{harness.Etcd, harness.Baseline, harness.Troupe} {
		if !slices.Contains(o.Kinds(), kind) {
			continue
		}
		s := search{first: anchor, limit: min(leadMax*anchor, r.load.sizeMax), factor: factorMax}
		if kind == harness.Etcd {
			s = search{first: anchor, limit: r.load.sizeMax, factor: precision}
		}
		rounds := make([]result, o.Rounds)
		for i := range rounds {
			var err error
			rounds[i], err = measure(ctx, o, r, kind, s)
			if err != nil {
				return nil, fmt.Errorf("row %s, %s: %w", r.name(), kind, err)
			}
		}
		slices.SortFunc(rounds, func(a, b result) int { return a.size - b.size })
		found[kind] = rounds[len(rounds)/2]
		if kind == harness.Etcd {
			anchor = max(found[kind].size, 1)
		}
	}
	return found, nil
}

// measure runs one search. A load that can grow keeps its member for as long as that serves.
func measure(ctx context.Context, o runner.Options, r row, kind harness.Kind, s search) (found result, err error) {
	dir, remove, err := meter.ScratchDir(ctx, o.Settle)
	if err != nil {
		return found, err
	}
	defer remove()
	var t *trial
	defer func() { err = errors.Join(err, t.close()) }()
	var step step
	found.beyond = untried
	for size := s.next(); size > 0; size = s.next() {
		begin := time.Now()
		if t == nil {
			t, err = startTrial(ctx, kind, dir, r.containerMiB)
			if err != nil {
				return found, err
			}
			step, err = r.load.prepare(t)
			t.check("prepare the load", err)
		}
		if t.ctx.Err() == nil {
			step(size)
		}
		if ctx.Err() != nil {
			return found, context.Cause(ctx)
		}
		ended := t.outcome()
		fmt.Fprintf(os.Stderr, "    %-6s %-14s %6d %s, %.0f MiB (%.0f s) %.160s\n",
			kind, r.name(), size, ended, t.peakMiB(), time.Since(begin).Seconds(), t.firstError())
		s = s.after(size, ended == served)
		if ended == served {
			found.size = size
			found.peakMiB = t.peakMiB()
		} else {
			found.beyond = ended
		}
		if ended != served || !r.load.grows {
			err = t.close()
			t = nil
			if err != nil {
				return found, err
			}
		}
	}
	return found, nil
}
