//go:build long

package parity

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
	"troupe/integration/internal/exception"
)

var (
	seed     = flag.Uint64("parity.seed", 0, "the seed of the first scenario; 0 takes one from the clock")
	count    = flag.Int("parity.count", 0, "how many scenarios to draw, from consecutive seeds")
	with     = flag.String("parity.with", "", "draw only scenarios with one of these faults, such as volume,absence")
	crowds   = flag.String("parity.crowds", "", "draw scenarios with these crowds in turn, such as json,streams, or all")
	scenario = flag.String("parity.scenario", "", "run these scenarios, separated by +, and print every row")
	parallel = flag.Int64("parity.parallel", 6, "how many scenarios run at once")
	repeats  = flag.Int("parity.repeats", 2, "how often a difference must recur before it is reported")
	maySkip  = flag.Bool("parity.mayskip", false, "skip instead of failing if no scenario could be judged")
	logs     = flag.String("parity.logs", "", "where logs are kept; by default only those of findings, in a new directory")
)

// fixed are the scenarios that run when none are asked for, as in CI. Their times and sizes are not compared.
var fixed = []string{
	"members=3,at=leader,latency=harsh",
	"members=3,rtt=60,at=follower,firewall=harsh@2",
	"members=3,at=all,tls,cut=harsh@2",
	"members=1,load=crowd,at=leader,auth",
	"members=1,at=leader,client-link=harsh@1,restart=mild@1",
}

// campaign runs scenarios side by side.
type campaign struct {
	*testing.T
	slots          *semaphore.Weighted
	dir            string
	exceptionsUsed *exception.Tally
}

func TestParity(t *testing.T) {
	requireNamespaces(t)
	scenarios := chosen(t)
	harness.Peer(t, "etcd")
	if _, err := harness.BinaryPath(harness.Troupe); err != nil {
		t.Fatal(err)
	}
	c := campaign{t, semaphore.NewWeighted(*parallel), logDir(t), new(exception.Tally)}
	t.Log("values are troupe / etcd, once for each run")
	var all sync.WaitGroup
	var mu sync.Mutex
	results := outcomes{}
	for i, s := range scenarios {
		if err := c.slots.Acquire(t.Context(), weight(s)); err != nil {
			t.Fatal(err)
		}
		all.Go(func() {
			defer c.slots.Release(weight(s))
			outcome := c.try(i+1, s)
			if outcome == outcomeWorse && *seed != 0 && *scenario == "" {
				t.Logf("seed %d: %s", *seed+uint64(i), outcome)
			}
			mu.Lock()
			defer mu.Unlock()
			results[outcome]++
		})
	}
	all.Wait()
	t.Logf("%d scenarios: %v\n%v", len(scenarios), results, c.exceptionsUsed)
	if err := results.requireCompared(); err != nil {
		if *maySkip {
			t.Skip(err)
		}
		t.Error(err)
	}
}

// chosen returns the scenarios that the flags ask for.
func chosen(t *testing.T) (scenarios []Scenario) {
	if *parallel < 1 || *repeats < 0 || *count < 0 {
		t.Fatal("parallel must be positive, and count and repeats not negative")
	}
	kinds := strings.FieldsFunc(*with, func(r rune) bool { return r == ',' })
	for _, kind := range kinds {
		if !KnownFault(kind) {
			t.Fatalf("with=%s: no such fault", kind)
		}
	}
	draw := func(seed uint64) Scenario { return Draw(seed, kinds...) }
	if *crowds != "" {
		draw = func(seed uint64) Scenario { return DrawCrowd(seed, chosenCrowds(t)) }
	}
	texts := fixed
	if *scenario != "" {
		texts = strings.Split(*scenario, "+")
	} else if *count > 0 {
		first := cmp.Or(*seed, uint64(time.Now().Unix()))
		t.Logf("seeds %d to %d", first, first+uint64(*count)-1)
		for i := range uint64(*count) {
			scenarios = append(scenarios, draw(first+i))
		}
		return scenarios
	}
	for _, text := range texts {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		scenarios = append(scenarios, s)
	}
	return scenarios
}

func chosenCrowds(t *testing.T) []string {
	if *with != "" {
		t.Fatal("crowds are drawn with their own faults; use scenario= to combine one with others")
	}
	if *crowds == "all" {
		return Crowds()
	}
	kinds := strings.Split(*crowds, ",")
	for _, kind := range kinds {
		if err := oneOf(kind, Crowds()); err != nil {
			t.Fatalf("crowds=%s: %v", kind, err)
		}
	}
	return kinds
}

func logDir(t *testing.T) string {
	err := os.MkdirAll(cmp.Or(*logs, os.TempDir()), 0o755)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(*logs, "troupe-parity-")
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(dir) }) // it stays if it holds logs
	return dir
}

// weight is how many slots a scenario takes. Many clients need the processor, which the others mostly do not.
func weight(s Scenario) int64 {
	if s.Crowd != "" {
		return min(*parallel, crowdPlans[s.Crowd].slots)
	}
	return min(*parallel, max(1, map[string]int64{"thousands": 2, "crowd": 3}[s.Load]))
}

// try runs a scenario, again while troupe is worse, reports it, and returns the verdict.
func (c campaign) try(number int, s Scenario) outcome {
	dir := filepath.Join(c.dir, fmt.Sprint(number))
	var pairs []Pair
	for needsRepeat(pairs, *repeats) {
		pair, err := runPair(c.Context(), s, dir, len(pairs))
		if errors.Is(err, cgroup.ErrUnavailable) {
			c.Logf("%d NOT RUN %s: %v", number, &s, err)
			return outcomeNotRun
		} else if err != nil {
			c.Errorf("%d NOT RUN %s: %v\n  logs: %s", number, &s, err, dir)
			return outcomeNotRun
		}
		pair.dropIncomparable(&s, *scenario == "" && *count == 0, c.exceptionsUsed)
		pairs = append(pairs, pair)
	}
	outcome, rows := compare(pairs, c.exceptionsUsed)
	if *scenario != "" {
		c.Logf("%d all rows of %s%s", number, &s, Describe(pairs, Rows()))
	}
	if outcome == outcomeWorse {
		c.Errorf("%d WORSE%s\n  replay: just campaign parity scenario=%s\n  logs: %s",
			number, Describe(pairs, rows), &s, dir)
		return outcome
	}
	c.Logf("%d %s: %s%s", number, outcome, &s, Describe(pairs, rows))
	if *logs == "" {
		if err := os.RemoveAll(dir); err != nil {
			c.Error(err)
		}
	}
	return outcome
}

// runPair runs both servers at the same time, so that whatever else loads the machine meets both. Each repeat begins
// a third of an election timeout later, or the servers' timers would be in the same phase again.
func runPair(ctx context.Context, s Scenario, dir string, repeat int) (p Pair, err error) {
	dir, p.Listed = filepath.Join(dir, fmt.Sprint(repeat+1)), s.Listed(faultTime)
	delay := time.Duration(repeat%3) * s.ElectionTimeout() / 3
	var both sync.WaitGroup
	var ours, theirs error
	both.Go(func() { p.Troupe, ours = runIsolated(ctx, s, harness.Troupe, filepath.Join(dir, "troupe"), delay) })
	both.Go(func() { p.Etcd, theirs = runIsolated(ctx, s, harness.Etcd, filepath.Join(dir, "etcd"), delay) })
	both.Wait()
	return p, errors.Join(ours, theirs)
}
