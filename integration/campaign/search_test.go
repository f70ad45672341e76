package main

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pretended is a search of the real table in virtual time.
type pretended struct {
	*search
	seeds               map[string][]uint64
	servers, serversMax int
}

// pretend gives each line pieces of another length. They pass, unless ends says otherwise.
func pretend(t *testing.T, args string, ends map[string]outcome) *pretended {
	s, err := newSearch(campaigns, strings.Fields(args), io.Discard)
	must(t, err)
	seen := &pretended{search: s, seeds: map[string][]uint64{}}
	var mu sync.Mutex
	count := func(p testRun, change int) {
		mu.Lock()
		defer mu.Unlock()
		if p.startsServers() {
			seen.servers += change
			seen.serversMax = max(seen.serversMax, seen.servers)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		s.runTests(t.Context(), func(_ context.Context, p testRun) result {
			r := result{testRun: p, outcome: passed, took: time.Duration(2*len(p.name)) * time.Second, detail: "why"}
			count(p, 1)
			time.Sleep(r.took)
			count(p, -1)
			if end, given := ends[p.name]; given {
				r.outcome = end
			}
			return r
		})
	})
	for _, r := range s.results {
		seen.seeds[r.name] = append(seen.seeds[r.name], r.seed)
	}
	return seen
}

func TestSearch_WeightsAreSharesOfTime(t *testing.T) {
	s := pretend(t, "minutes=1000 jobs=1 seed=1", nil)
	weights := 0
	for _, l := range s.targets {
		weights += l.weight
	}
	for _, l := range s.targets {
		share := 1000 * time.Minute * time.Duration(l.weight) / time.Duration(weights)
		if (l.spent - share).Abs() > 2*time.Minute {
			t.Errorf("%s got %v instead of %v", l.name, l.spent, share)
		}
	}
}

func TestSearch_AllRunsEachLineOnceAndServersTakeTurns(t *testing.T) {
	s := pretend(t, "minutes=0 all=true jobs=2 seed=1 skip=fuzz,sim", nil)
	must(t, s.summarize())
	for _, l := range targetsOf(campaigns) {
		want := 1
		if strings.HasPrefix(l.name, "fuzz/") || strings.HasPrefix(l.name, "sim/") {
			want = 0
		}
		if len(s.seeds[l.name]) != want {
			t.Errorf("%s ran with %v", l.name, s.seeds[l.name])
		}
	}
	if s.serversMax != 1 {
		t.Errorf("%d pieces ran servers at once", s.serversMax)
	}
}

func TestSearch_SeedsOfALineDependOnlyOnTheSeed(t *testing.T) {
	seeds := func(args string) []uint64 { return pretend(t, "minutes=100 "+args, nil).seeds["powercut/ext4"][:5] }
	first := seeds("seed=1 jobs=1")
	same := seeds("seed=1 jobs=2 only=powercut")
	other := seeds("seed=2 jobs=1")
	if !slices.Equal(first, same) || slices.Equal(first, other) || first[0] == first[1] {
		t.Errorf("seed 1 gave %v and %v, and seed 2 %v", first, same, other)
	}
}

func TestSearch_StopsALineThatFailsOrSkips(t *testing.T) {
	ends := map[string]outcome{"storm": failed, "wipes": skipped}
	s := pretend(t, "seed=1 jobs=1 only=storm,wipes,revert", ends)
	if len(s.seeds["storm"]) != triesMax || len(s.seeds["wipes"]) != triesMax || len(s.seeds["revert"]) < 40 {
		t.Errorf("it ran %v", s.seeds)
	}
	if s.summarize() == nil || !slices.Contains(s.notes(), "left out: wipes: why") {
		t.Errorf("it passed, or noted only %q", s.notes())
	}
	if pretend(t, "seed=1 only=wipes", ends).summarize() == nil {
		t.Error("a search of only skips has passed")
	}
}

func TestSearch_RefusesWrongKeys(t *testing.T) {
	for args := range strings.SplitSeq("5;minute=5;minutes=0;minutes=-1;minutes=NaN;minutes=1e99;jobs=0;seed=x;all=;"+
		"only=power;skip=nothing;seed=1 seed=2", ";") {
		if _, err := newSearch(campaigns, strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
}

func TestClassify_PassesOnlyWhatHasBeenTested(t *testing.T) {
	exit := errors.New("exit status 1")
	for _, c := range []struct {
		run, output string
		exit        error
		cancelled   bool
		want        outcome
	}{
		{"A", "--- PASS: TestA (1s)\n", nil, false, passed},
		{"A", "--- PASS: TestA (1s)\npanic: test timed out\n", exit, false, failed},
		{"A", "--- PASS: TestA (1s)\n    --- SKIP: TestA/1 (0s)\n", nil, false, skipped},
		{"A", "    a.go:1: 2 NOT RUN members=3: no cgroup\n--- PASS: TestA (1s)\n", nil, false, skipped},
		{"A", "testing: warning: no tests to run\nPASS\n", nil, false, failed},
		{"A", "=== RUN   TestA\n", exit, true, interrupted},
		{"A", "--- FAIL: TestA (1s)\n", exit, true, failed},
		{"^FuzzA", "gathering baseline coverage: 1/9\n--- PASS: FuzzA (1s)\n", nil, false, skipped},
		{"^FuzzA", "execs: 9\n--- FAIL: FuzzA (1s)\n    context deadline exceeded\n", exit, false, passed},
		{"^FuzzA", "execs: 9\n--- FAIL: FuzzA (1s)\n    a.go:1: context deadline exceeded\n", exit, false, failed},
	} {
		p := testRun{target: &target{run: c.run}}
		if got, _ := p.classify(c.output, c.exit, c.cancelled); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// replayAll runs the summary's replay commands without the variables that planted the mistake. Each must fail.
func replayAll(t *testing.T, report, want string) (commands int) {
	_, summary, _ := strings.Cut(report, "\nfailure: ")
	for _, m := range regexp.MustCompile(`(?m)^replay: (.*)`).FindAllStringSubmatch(summary, -1) {
		output, err := exec.CommandContext(t.Context(), "sh", "-c", "unset TROUPE_TEST_MISTAKE GOFLAGS; "+m[1]).
			CombinedOutput()
		if err == nil || !strings.Contains(string(output), want) {
			t.Errorf("%s: %v, and should print %q:\n%s", m[1], err, want, output)
		}
		commands++
	}
	return commands
}
