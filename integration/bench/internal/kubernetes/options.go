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
	// SmallName selects 5,000 nodes.
	SmallName = "kubernetes-5k"
	// LargeName selects 30,000 nodes.
	LargeName = "kubernetes-30k"
	// HugeName selects 50,000 nodes.
	HugeName = "kubernetes-50k"
	// ReadsName selects the reads of a modest cluster during compactions and failures.
	ReadsName = "kubernetes-reads"
	// mediumThousands is the largest cluster, in thousands of nodes, that runs on three members.
	mediumThousands = 15
	// retainedWAL is how much WAL a member may keep under these loads: the default size.
	retainedWAL = 4 << 30
)

// MediumName selects the largest cluster on three members.
var MediumName = fmt.Sprintf("kubernetes-%dk", mediumThousands)

// Options are the flags of the Kubernetes scenarios.
type Options struct {
	// Scattered overwrites old pods and events evenly, which is the worst case for bbolt.
	Scattered bool

	phases, troupeFlags   string
	interval, down, limit time.Duration
	compactions, patience int
	pageBytes             int
	rate, joinGB          float64
}

// Declare adds the options to a set of flags.
func (o *Options) Declare(set *flag.FlagSet) {
	const kube = "kubernetes: "
	set.BoolVar(&o.Scattered, "scattered", false, kube+"the worst case: overwrite old pods and events evenly")
	set.StringVar(&o.phases, "phases", "",
		kube+"some of load,outage,join,hash,restart; empty: all with three members, load,restart with one; "+
			ReadsName+" has phases of its own")
	set.DurationVar(&o.interval, "interval", time.Minute, kube+"time between compactions")
	set.IntVar(&o.compactions, "compactions", 5, kube+"compactions during the load")
	set.Float64Var(&o.rate, "rate", 1, kube+"factor on the write rate alone")
	set.IntVar(&o.patience, "patience", 2, kube+"slow intervals in a row that end all load; 0: no limit")
	set.IntVar(&o.pageBytes, "page-size", 0, kube+"bytes of a page of the starting database; 0: as the servers create it")
	set.DurationVar(&o.down, "down", time.Minute, kube+"length of the follower's outage")
	set.Float64Var(&o.joinGB, "outlast", 1.05, kube+"GB of writes that a new member's snapshot takes, times -scale")
	set.DurationVar(&o.limit, "limit", time.Hour, kube+"time limit for each server")
	set.StringVar(&o.troupeFlags, "troupe-flags", "", kube+"more flags for troupe, separated by commas")
}

// ForProfile returns the options of a short load at the full rate of writes, on a database of that scale.
func (o Options) ForProfile(scale float64) Options {
	o.phases = loadPhase
	o.interval = 2 * runner.ProfileSeconds * time.Second
	o.compactions = 2
	o.rate = 1 / scale
	return o
}

// Scenarios returns all scenarios without checking the options.
func (o Options) Scenarios() []runner.Scenario {
	return []runner.Scenario{
		o.kubeScenario(kubeSmall), o.kubeScenario(kubeMedium), o.kubeScenario(kubeLarge), o.kubeScenario(kubeHuge),
		o.readsScenario(),
	}
}

// Choose checks the options and returns the scenario of that name.
func (o Options) Choose(name string) ([]runner.Scenario, error) {
	if o.interval <= 0 || o.compactions <= 0 || o.limit <= 0 || min(o.rate, o.joinGB) <= 0 {
		return nil, errors.New("-interval, -compactions, -rate, -outlast and -limit must be positive")
	}
	if n := o.pageBytes; n != 0 && (n < 1<<10 || n > 1<<20 || n&(n-1) != 0) {
		return nil, errors.New("-page-size must be a power of two from 1024 to 1048576")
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
		if wanted == outagePhase && name != SmallName && name != MediumName {
			return fmt.Errorf("-phases: %s has one member, and so no follower for an outage", name)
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
