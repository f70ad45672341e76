package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

// kubeSaturated has the writes of kubeHuge, and so few objects that it starts in seconds.
var kubeSaturated = kubeSize{
	name: SaturatedName, title: "1.5 times the writes that one member can take",
	nodes: 50_000, pods: 10_000, events: 50_000, replaced: 500, apiServers: 2, members: 1,
}

const (
	// overload is the writes that are asked, over those that the member can take.
	overload = 1.5
	// The times of SaturatedName are these fractions of -interval: 1 s, 4 s, 5 s and 15 s by default.
	absencesPerInterval    = 60
	probesPerInterval      = 15
	compactionsPerInterval = 12
	overloadsPerInterval   = 4
	// probesMax allows for a member that takes 64 times the writes of the first probe.
	probesMax = 8
)

var errNotSaturated = errors.New("the member took all writes of every probe; raise -rate")

// saturatedPhase is one overload.
type saturatedPhase struct {
	name string
	// late makes the watches miss the first writes, so that they begin in history.
	late bool
}

var saturatedPhases = []saturatedPhase{{name: "live"}, {name: "resumed", late: true}}

func (p saturatedPhase) key(figure string) string { return p.name + " " + figure }

func (p saturatedPhase) figures() []report.Figure {
	figure := func(key, title string) report.Figure {
		return report.Figure{Key: p.key(key), Title: p.name + ": " + title}
	}
	atMost := func(bound float64, f report.Figure) report.Figure {
		f.Target = report.AtMost(f.Key, bound)
		return f
	}
	rate := figure("rate", "writes per second achieved")
	rate.Better = report.Higher
	lagMax := float64(readLimit.Milliseconds())
	return []report.Figure{
		rate,
		figure("p99", "write p99, ms"),
		atMost(lagMax, figure("lag", "watch lag p99, ms")),
		atMost(lagMax, figure("longest lag", "longest watch lag, ms")),
		atMost(0, figure("ended", "watches that were cancelled")),
		figure("anonymous", "peak anonymous memory, MB"),
	}
}

func (o Options) saturatedScenario() runner.Scenario {
	phases := slices.DeleteFunc(slices.Clone(saturatedPhases), func(p saturatedPhase) bool {
		return o.phases != "" && !slices.Contains(runner.CommaList(o.phases), p.name)
	})
	s := runner.Scenario{
		Name: kubeSaturated.name, Title: kubeSaturated.title, Limit: o.limit,
		Figures: []report.Figure{{Key: "capacity", Title: "writes per second that it can take", Better: report.Higher}},
		Play: func(t *runner.Trial) error {
			k := o.newRun(t, kubeSaturated)
			k.interval /= compactionsPerInterval
			k.saturating = true
			return k.play(func() error { return k.saturate(phases, o.interval) })
		},
	}
	for _, phase := range phases {
		s.Figures = append(s.Figures, phase.figures()...)
	}
	for _, f := range s.Figures {
		s.Headlines = append(s.Headlines, f.Key)
	}
	return s
}

// saturate finds the member's capacity, and then runs each phase with more writes than that.
func (k *kubeRun) saturate(phases []saturatedPhase, interval time.Duration) error {
	capacity, err := k.findCapacity(interval / probesPerInterval)
	if err != nil {
		return err
	}
	k.Set("capacity", capacity)
	k.ask(overload * capacity)
	k.compactor = k.startCompactor(k.firstTarget)
	for _, phase := range phases {
		if err := k.runOverload(phase, interval); err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
	}
	return nil
}

// runOverload runs a phase and records its figures.
func (k *kubeRun) runOverload(phase saturatedPhase, interval time.Duration) error {
	before := k.revision.Load()
	f, err := k.startTraffic(k.members)
	if err != nil {
		return err
	}
	defer f.close()
	if phase.late {
		f.watches.close()
		if err := k.Sleep(interval / absencesPerInterval); err != nil {
			return err
		}
		if f.watches, err = f.startWatches(k.Ctx, k.members, before); err != nil {
			return err
		}
	}
	peak := watchMemory(k.members)
	defer k.members.Profile(k.Profiles, phase.name)()
	rate, err := k.achieved(f, interval/overloadsPerInterval)
	anonymous, _ := peak()
	if err != nil {
		return err
	}
	f.finish(k.Trial)
	if asked := k.writesPerSecond(); rate >= keepingUp*asked {
		return fmt.Errorf("the member took %.0f of %.0f writes a second, so it was not saturated; raise -scale", rate, asked)
	}
	lags := f.lagsAfterResponses(time.Now())
	k.Set(phase.key("rate"), rate)
	k.Set(phase.key("p99"), f.writes.since(0).Quantile(0.99))
	k.Set(phase.key("lag"), lags.Quantile(0.99))
	k.Set(phase.key("longest lag"), lags.Quantile(1))
	k.Set(phase.key("ended"), float64(f.watchesEnded.Load()))
	k.Set(phase.key("anonymous"), anonymous)
	return context.Cause(k.Ctx)
}

// findCapacity doubles the writes until the member falls behind, and returns how many it takes each second then.
func (k *kubeRun) findCapacity(probe time.Duration) (float64, error) {
	for range probesMax {
		f, err := k.startTraffic(k.members)
		if err != nil {
			return 0, err
		}
		rate, err := k.achieved(f, probe)
		f.finish(k.Trial)
		asked := k.writesPerSecond()
		k.Note("%.0f of %.0f writes/s", rate, asked)
		switch {
		case err != nil:
			return 0, err
		case rate > 0 && rate < keepingUp*asked:
			return rate, nil
		case rate > 0:
			k.ask(2 * asked)
		}
	}
	return 0, errNotSaturated
}

// ask changes the rates of all resources by one factor. No traffic may run.
func (k *kubeRun) ask(writesPerSecond float64) {
	factor := writesPerSecond / k.writesPerSecond()
	for _, r := range k.resources {
		r.perSecond *= factor
	}
}

// achieved lets the traffic run on for a while, and returns its successful writes per second. It leaves out the first
// quarter, in which the queues fill.
func (k *kubeRun) achieved(f *traffic, d time.Duration) (float64, error) {
	if err := k.Sleep(d / 4); err != nil {
		return 0, err
	}
	begin, before := time.Now(), f.written.Load()
	err := k.Sleep(d - d/4)
	return float64(f.written.Load()-before) / time.Since(begin).Seconds(), err
}
