// Package growth looks for costs that grow faster than their work. It grows one thing at a time tenfold.
package growth

import (
	"fmt"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

const (
	// Name selects all of Scenarios.
	Name = "growth"
	// Title describes it in the list.
	Title = "each of the following loads, and then ten times as much of it"
	// Prefix begins the name of each scenario.
	Prefix = "grow-"

	factor = 10
)

// step does work that is proportional to n, with names that no other n uses.
type step func(t *runner.Trial, n int) error

// dimension is one thing that grows.
type dimension struct {
	name, title string
	small       int
	// prepare is not measured, and may be nil.
	prepare, work step
}

// Scenarios returns one scenario for each thing that grows.
func Scenarios() []runner.Scenario {
	var scenarios []runner.Scenario
	for _, d := range []dimension{
		{"keys", "keys are written, listed and deleted", 30_000, nil, cycleKeys},
		{"versions", "versions of 100 keys are written and compacted", 30_000, nil, cycleVersions},
		{"limit", "oldest of 3,000 keys are read, 200 times", 10, fillQueue, readOldest},
		{"ranges", "watches of 1,100 quiet keys each resume", 30, fillRanges, resumeRanges},
		{"watchers", "watches of different prefixes get an event", 3000, nil, notifyWatchers},
		{"leases", "leases are granted, get a key and are revoked", 3000, nil, cycleLeases},
		{"users", "users are added, with a role and a permission", 100, nil, addUsers},
		{"values", "kB in each of 200 values that are written and read", 100, nil, cycleValues},
	} {
		scenarios = append(scenarios, runner.Scenario{
			Name: Prefix + d.name, Title: fmt.Sprint(d.small, " ", d.title), Play: d.play,
			Headlines: []string{"small", "large"},
			Figures: []report.Figure{
				{Key: "small", Title: "CPU seconds", Digits: 2},
				{Key: "large", Title: "with ten times as many", Digits: 2},
			},
		})
	}
	return scenarios
}

func (d dimension) play(t *runner.Trial) error {
	n := t.Count(d.small, 2)
	if err := measure(t, "small", n, d.prepare, d.work); err != nil {
		return err
	}
	return measure(t, "large", factor*n, d.prepare, d.work)
}

// measure sets a figure to the server's CPU time for the work.
func measure(t *runner.Trial, figure string, n int, prepare, work step) error {
	if prepare != nil {
		if err := prepare(t, n); err != nil {
			return err
		}
		if err := t.Sleep(runner.WorkBehind); err != nil {
			return err
		}
	}
	defer t.Profile(figure)()
	spent := t.StartCPU()
	if err := work(t, n); err != nil {
		return err
	}
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	cpu, err := spent()
	t.Set(figure, cpu.Seconds())
	return err
}

// nameOf returns the name of item i in the step of size n. Names sort as their numbers do.
func nameOf(n, i int) string { return fmt.Sprintf("/%d/%08d", n, i) }
