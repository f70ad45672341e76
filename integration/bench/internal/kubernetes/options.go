package kubernetes

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// ModestName selects 2,000 nodes.
	ModestName = "kubernetes-2k"
	// SmallName selects 5,000 nodes.
	SmallName = "kubernetes-5k"
	// LargeName selects 30,000 nodes.
	LargeName = "kubernetes-30k"
	// HugeName selects 50,000 nodes.
	HugeName = "kubernetes-50k"
	// ReadsName selects the reads of a modest cluster during compactions and failures.
	ReadsName = "kubernetes-reads"
	// SaturatedName selects the watches of a member that gets more writes than it can take.
	SaturatedName = "kubernetes-saturated"
	// retainedWAL is how much WAL a member may keep under these loads: the default size.
	retainedWAL = 4 << 30
)

// Options are the flags of the Kubernetes scenarios.
type Options struct {
	phases, troupeFlags   string
	interval, limit       time.Duration
	compactions, patience int
	rate                  float64
	previousValues        bool
}

// Declare adds the options to a set of flags.
func (o *Options) Declare(set *flag.FlagSet) {
	const kube = "kubernetes: "
	set.StringVar(&o.phases, "phases", "",
		kube+"some of load,hash,restart; empty: all with three members, load,restart with one; "+
			ReadsName+" and "+SaturatedName+" have phases of their own")
	set.DurationVar(&o.interval, "interval", time.Minute, kube+"time between compactions")
	set.IntVar(&o.compactions, "compactions", 5, kube+"compactions during the load")
	set.Float64Var(&o.rate, "rate", 1, kube+"factor on the write rate alone")
	set.IntVar(&o.patience, "patience", 2, kube+"slow intervals in a row that end all load; 0: no limit")
	set.DurationVar(&o.limit, "limit", time.Hour, kube+"time limit for each server")
	set.BoolVar(&o.previousValues, "previous-values", false, kube+"watches ask for previous values, as older ones do")
	set.StringVar(&o.troupeFlags, "troupe-flags", "", kube+"more flags for troupe, separated by commas")
}

// Scenarios returns all scenarios without checking the options.
func (o Options) Scenarios() []runner.Scenario {
	return []runner.Scenario{
		o.kubeScenario(kubeModest), o.kubeScenario(kubeSmall), o.kubeScenario(kubeLarge), o.kubeScenario(kubeHuge),
		o.readsScenario(), o.saturatedScenario(),
	}
}

// Choose checks the options and returns the scenario of that name.
func (o Options) Choose(name string) ([]runner.Scenario, error) {
	if o.interval <= 0 || o.compactions <= 0 || o.limit <= 0 || o.rate <= 0 {
		return nil, errors.New("-interval, -compactions, -rate and -limit must be positive")
	}
	if err := o.checkPhases(name); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(o.Scenarios(), func(s runner.Scenario) bool { return s.Name != name }), nil
}

// checkPhases refuses a -phases that the scenario of that name cannot run.
func (o Options) checkPhases(name string) error {
	known := phaseNames(name)
	for _, wanted := range runner.CommaList(o.phases) {
		if !slices.Contains(known, wanted) {
			return fmt.Errorf("-phases: no phase %q; there are %s", wanted, strings.Join(known, ", "))
		}
	}
	return nil
}

func phaseNames(scenario string) (names []string) {
	if scenario == ReadsName {
		for _, p := range readPhases {
			names = append(names, p.name)
		}
		return names
	}
	if scenario == SaturatedName {
		for _, p := range saturatedPhases {
			names = append(names, p.name)
		}
		return names
	}
	for _, p := range kubePhases {
		names = append(names, p.name)
	}
	return names
}

// serverArgs returns the flags of every member of a trial.
func (o Options) serverArgs(t *runner.Trial) []string {
	args := []string{runner.LargeQuotaFlag, runner.PprofFlag}
	if t.Server.Kind != harness.Etcd {
		// An explicit size is kept whatever share of the disk is available.
		args = append(args, fmt.Sprintf("--wal-catchup-bytes=%d", int64(retainedWAL)))
		args = append(args, runner.CommaList(o.troupeFlags)...)
	}
	return args
}
