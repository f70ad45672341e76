package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/integration/harness"
)

const (
	kubeSmallName, kubeLargeName = "kubernetes-5k", "kubernetes-30k"
	// capacityQuotaFlag is far above any database here: the free disk is the limit.
	capacityQuotaFlag = "--quota-backend-bytes=100000000000"
	// retainedWAL is how much WAL a member may keep under these loads: the default size.
	retainedWAL = 4 << 30
)

// capacityNames are the scenarios that take capacityOptions.
var capacityNames = []string{kubeSmallName, kubeLargeName}

// capacityOptions are the flags of the Kubernetes scenarios.
type capacityOptions struct {
	phases, troupeFlags   string
	interval, down, limit time.Duration
	compactions, patience int
	pageBytes             int
	rate, joinGB          float64
}

func (o *capacityOptions) declare(set *flag.FlagSet) {
	const kube = "kubernetes-5k and -30k: "
	set.StringVar(&o.phases, "phases", "",
		kube+"some of load,outage,join,hash,restart; empty: all with three members, load,restart with one")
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

func (o capacityOptions) scenarios() []scenario {
	return []scenario{o.kubeScenario(kubeSmall), o.kubeScenario(kubeLarge)}
}

// choose checks the options and returns the scenario with one of capacityNames.
func (o capacityOptions) choose(name string) ([]scenario, error) {
	if o.interval <= 0 || o.compactions <= 0 || o.limit <= 0 || min(o.rate, o.joinGB) <= 0 {
		return nil, errors.New("-interval, -compactions, -rate, -outlast and -limit must be positive")
	}
	if n := o.pageBytes; n != 0 && (n < 1<<10 || n > 1<<20 || n&(n-1) != 0) {
		return nil, errors.New("-page-size must be a power of two from 1024 to 1048576")
	}
	for _, wanted := range commaList(o.phases) {
		if !slices.ContainsFunc(kubePhases, func(p kubePhase) bool { return p.name == wanted }) {
			return nil, fmt.Errorf("-phases: no phase %q; there are load, outage, join, hash and restart", wanted)
		}
		if wanted == outagePhase && name == kubeLargeName {
			return nil, fmt.Errorf("-phases: %s has one member, and so no follower for an outage", name)
		}
	}
	return slices.DeleteFunc(o.scenarios(), func(s scenario) bool { return s.letter != name }), nil
}

func commaList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// serverArgs returns the flags of every member of a trial.
func (o capacityOptions) serverArgs(t *trial) []string {
	args := []string{capacityQuotaFlag, pprofFlag}
	if t.server.Kind != harness.Etcd {
		// An explicit size is kept whatever share of the disk is available.
		args = append(args, fmt.Sprintf("--wal-catchup-bytes=%d", int64(retainedWAL)))
		args = append(args, commaList(o.troupeFlags)...)
	}
	return args
}
