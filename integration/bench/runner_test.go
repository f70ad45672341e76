//go:build slow

package main

import (
	"context"
	"errors"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

func TestScenarioTable_ChecksTargetsAndShowsFailures(t *testing.T) {
	s := runner.Scenario{Name: "x", Title: "something", Figures: []report.Figure{
		{Key: "before", Title: "before, ms"},
		{Key: "while", Title: "while, ms", Target: report.TimesBefore("while", "before", 1.5)},
		{Key: "cpu", Title: "CPU", Digits: 1, Target: report.ShareOfEtcd("cpu", 0.5)},
		{Key: "late", Title: "late", Target: report.BelowEtcd("late")},
		{Key: "peak", Title: "peak", Target: report.AtMost("peak", 600)},
		{Key: "longest", Title: "longest", Target: report.AboveBefore("longest", "before", 100)},
	}}
	p := runner.Plan{Scenarios: []runner.Scenario{s}, Kinds: []harness.Kind{harness.Troupe, harness.Etcd},
		Scale: 1, Rounds: 2}
	p.Reference = harness.Etcd
	result := &runner.Played{
		Values: map[string]map[harness.Kind][]report.Values{"x": {
			harness.Troupe: {
				{"before": 2, "while": 3, "cpu": 1, "late": 5, "peak": 601, "longest": 102},
				{"before": 2, "while": 3, "cpu": 2, "late": 5, "peak": 601, "longest": 102},
			},
			harness.Etcd: {{"before": 2, "while": 300, "cpu": 3, "late": 5, "peak": 4000, "longest": 900}},
		}},
		Failures: map[string]map[harness.Kind]error{"x": {harness.Etcd: errors.New("a | b\nmore")}},
	}
	table := p.Table(result)
	for _, want := range []string{
		"| while, ms | 3 | 300 | 0.01 | at most 1.50 times before | met |",
		"| CPU | 1.5 | 3.0 | 0.50 | at most 0.50 of etcd's | met |",
		"| late | 5 | 5 | 1.00 | below etcd's | **missed** |",
		"| peak | 601 | 4000 | 0.15 | at most 600 | **missed** |",
		"| longest | 102 | 900 | 0.11 | at most 100 above before | met |",
		"| etcd failed: a / b | | | | | **missed** |",
	} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
}

func TestScenarioTable_DoesNotCheckABaselineAsEtcd(t *testing.T) {
	s := runner.Scenario{Name: "watch-lag", Figures: []report.Figure{
		{Key: "p50", Digits: 1, Target: report.BelowEtcd("p50")},
	}}
	p := runner.Plan{Reference: harness.Baseline, Scenarios: []runner.Scenario{s}}
	table := p.Table(&runner.Played{Values: map[string]map[harness.Kind][]report.Values{
		"watch-lag": {harness.Troupe: {{"p50": 1}}, harness.Baseline: {{"p50": 2}}},
	}})
	for _, want := range []string{"| troupe | baseline |", "| 1.0 | 2.0 | 0.50 | below etcd's |  |"} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
}

func TestBrief_ShowsHeadlinesAndEveryLossButNoTarget(t *testing.T) {
	s := runner.Scenario{Name: "f", Title: "something", Headlines: []string{"late"}, Figures: []report.Figure{
		{Key: "late", Title: "headline", Target: report.AtMost("late", 1)},
		{Key: "won", Title: "won"},
		{Key: "tied", Title: "tied"},
		{Key: "lost", Title: "lost"},
		{Key: "rate", Title: "rate", Better: report.Higher},
		{Key: "size", Title: "size", Better: report.Neither},
	}}
	p := runner.Plan{Scenarios: []runner.Scenario{s}, Reference: harness.Etcd, Scale: 1, Rounds: 1}
	got := p.Brief(&runner.Played{
		Values: map[string]map[harness.Kind][]report.Values{"f": {
			harness.Troupe: {{"late": 5, "won": 1, "tied": 105, "lost": 120, "rate": 80, "size": 900}},
			harness.Etcd:   {{"late": 9, "won": 2, "tied": 100, "lost": 100, "rate": 100, "size": 100}},
		}},
	})
	want := "---|\n| something | headline | 5 | 9 |\n|  | lost | **120** | 100 |\n|  | rate | **80** | 100 |\n"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant it to end with\n%s", got, want)
	}
}

func TestFigure_ShowsSkippedAndUnfinishedSteps(t *testing.T) {
	f := report.Figure{Key: "s", Title: "step", Target: report.AtMost("s", 30)}
	got := f.Line(report.Values{"s": math.Inf(1)}, report.Values{"s": math.NaN()})
	if want := "| step | unfinished | - |  | at most 30 | **missed** |\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLatencies_AStallShowsInTheRequestsThatItMeets(t *testing.T) {
	start := time.Now()
	at := func(begin, took int) meter.Timing {
		return meter.Timing{At: start.Add(time.Duration(begin) * time.Millisecond),
			Took: time.Duration(took) * time.Millisecond}
	}
	stallBegin, stallEnd := start.Add(100*time.Millisecond), start.Add(200*time.Millisecond)
	all := []meter.Timing{at(10, 1), at(20, 2), at(99, 150), at(150, 60), at(210, 3)}
	before := meter.Within(all, start, stallBegin)
	if len(before) != 2 || before.Quantile(1) != 2 || before.Quantile(0) != 1 {
		t.Errorf("before the stall: %v", before)
	}
	while := meter.Overlapping(all, stallBegin, stallEnd)
	if len(while) != 2 || while.Quantile(1) != 150 {
		t.Errorf("while it lasts: %v", while)
	}
	if both := while.With(before); len(both) != 4 || both.Quantile(0) != 1 || both.Quantile(1) != 150 {
		t.Errorf("both together: %v", both)
	}
	if (meter.Latencies{}).Quantile(1) != 0 {
		t.Errorf("no requests have a latency")
	}
}

func TestRequireSpace_RefusesMoreThanIsFree(t *testing.T) {
	if err := runner.RequireSpace(t.TempDir(), 1); err != nil {
		t.Error(err)
	}
	if err := runner.RequireSpace(t.TempDir(), math.MaxInt64); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("got %v, want advice to set TMPDIR", err)
	}
}

func TestPlay_InterruptStopsTheServerAndRemovesItsData(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var servers []*harness.Server
	s := runner.Scenario{Play: func(run *runner.Trial) error {
		servers = append(servers, run.Server)
		interrupt()
		return run.Sleep(time.Minute)
	}}
	kinds := []harness.Kind{harness.Troupe, harness.Etcd}
	_, err := runner.Plan{Scenarios: []runner.Scenario{s}, Kinds: kinds, Rounds: 2}.Play(ctx)
	if !errors.Is(err, context.Canceled) || len(servers) != 1 || servers[0].Kind != harness.Troupe {
		t.Fatalf("%d trials, %v; want one canceled trial of troupe", len(servers), err)
	}
	if _, err := os.Stat(servers[0].Dir); !errors.Is(err, os.ErrNotExist) || servers[0].Running() {
		t.Errorf("running: %v, data directory: %v", servers[0].Running(), err)
	}
}
