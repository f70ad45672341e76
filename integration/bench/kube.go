package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"troupe/integration/harness"
)

// kubeSize describes a Kubernetes cluster at a sustained peak.
type kubeSize struct {
	name, title string
	// replaced is the number of pods that are replaced each second.
	nodes, pods, events, replaced int
	apiServers, members           int
	memory, restart               target
}

var (
	kubeSmall = kubeSize{
		name: kubeSmallName, title: "5,000 nodes on three members",
		nodes: 5000, pods: 150_000, events: 300_000, replaced: 100, apiServers: 3, members: 3,
	}
	kubeLarge = kubeSize{
		name: kubeLargeName, title: "30,000 nodes on one member",
		nodes: 30_000, pods: 480_000, events: 4_400_000, replaced: 300, apiServers: 2, members: 1,
		memory: atMost("anonymous", 2000), restart: shareOfEtcd("restart", 1.0/3),
	}
	kubeHeadlines = []string{
		"size", "asked", "rate", "failed writes", "p99", "lag", "cpu", "anonymous", "longest", "growth",
		"outage snapshots", "outage", "join snapshots", "join written", "join", "restart",
	}
)

const (
	loadPhase, outagePhase, joinPhase, hashPhase, restartPhase = "load", "outage", "join", "hash", "restart"
	// generatorGCPercent trades the load generator's memory for CPU, which it shares with the servers.
	generatorGCPercent = 400
)

// kubePhase is a part of the scenario that -phases can select.
type kubePhase struct {
	name    string
	figures func(capacityOptions, kubeSize) []figure
	run     func(*kubeRun) error
}

var kubePhases = []kubePhase{
	{loadPhase, capacityOptions.loadFigures, (*kubeRun).steadyLoad},
	{outagePhase, capacityOptions.outageFigures, (*kubeRun).outage},
	{joinPhase, capacityOptions.joinFigures, (*kubeRun).join},
	{hashPhase, capacityOptions.hashFigures, (*kubeRun).compareHashes},
	{restartPhase, capacityOptions.restartFigures, (*kubeRun).restart},
}

// errDiverged fails the whole trial, unlike other errors of a phase.
var errDiverged = errors.New("the members' hashes differ")

func (o capacityOptions) selects(phase string, size kubeSize) bool {
	if o.phases == "" {
		return size.members > 1 || phase == loadPhase || phase == restartPhase
	}
	return slices.Contains(commaList(o.phases), phase)
}

func (o capacityOptions) kubeScenario(size kubeSize) scenario {
	s := scenario{
		letter: size.name, title: size.title, limit: o.limit,
		figures: []figure{{key: "size", title: "database at the start, MB", better: neither}},
		play: func(t *trial) error {
			k := &kubeRun{trial: t, capacityOptions: o, size: size, resources: size.resources(t.scale, o.rate)}
			return k.play()
		},
	}
	for _, phase := range kubePhases {
		if o.selects(phase.name, size) {
			s.figures = append(s.figures, phase.figures(o, size)...)
		}
	}
	return s
}

// kubeRun is one trial of a Kubernetes load. The trial's server is the first member.
type kubeRun struct {
	*trial
	capacityOptions
	size      kubeSize
	resources []*resource
	members   cluster
	// revision is the highest that a write has returned.
	revision atomic.Int64
	// firstTarget is the revision of the first compaction. The compactor starts with the first traffic.
	firstTarget int64
	compactor   *compactor
	// intervals counts those of the load phase, and overloaded tells that -patience ended it.
	intervals  int
	overloaded bool
}

func (k *kubeRun) play() error {
	if err := requireSpace(filepath.Dir(k.server.Dir), k.diskNeeded()); err != nil {
		return err
	}
	defer k.guardSpace()()
	defer debug.SetGCPercent(debug.SetGCPercent(generatorGCPercent))
	k.members = cluster{k.server}
	defer func() { k.members[1:].close() }()
	defer k.stopCompactor()
	if err := k.start(); err != nil {
		return errors.Join(context.Cause(k.ctx), err)
	}
	for _, phase := range kubePhases {
		if !k.selects(phase.name, k.size) {
			continue
		}
		if err := k.runPhase(phase); err != nil {
			return err
		}
	}
	return nil
}

// runPhase runs a phase and prints its figures. Those that it does not get to stay infinite, so that the others can
// still be compared.
func (k *kubeRun) runPhase(phase kubePhase) error {
	shown := scenario{figures: phase.figures(k.capacityOptions, k.size)}
	setAll := func(value float64) {
		for _, f := range shown.figures {
			k.set(f.key, value)
		}
	}
	if k.overloaded && (phase.name == outagePhase || phase.name == joinPhase) {
		k.note("%s: skipped, because the members do not keep up with the load", phase.name)
		setAll(math.NaN())
		return nil
	}
	setAll(math.Inf(1))
	err := phase.run(k)
	if k.ctx.Err() != nil || errors.Is(err, errDiverged) {
		return cmp.Or(context.Cause(k.ctx), err)
	}
	k.note("%s: %s", phase.name, shown.line(k.values))
	if err != nil {
		k.note("%s did not finish: %v", phase.name, err)
	}
	for i, s := range k.members {
		if !s.Running() {
			return fmt.Errorf("%s has ended:\n%s", memberName(i), s.Log().Ending())
		}
	}
	return nil
}

func (k *kubeRun) stopCompactor() {
	if k.compactor != nil {
		k.compactor.finish()
	}
}

// diskNeeded allows each database to grow by two more intervals. A snapshot needs room for a second database.
func (k *kubeRun) diskNeeded() float64 {
	members, snapshots := float64(k.size.members), 0.0
	if k.selects(joinPhase, k.size) {
		members++
	}
	if members > 1 {
		snapshots = 1
	}
	return (members+snapshots)*databaseBytes(k.resources, 2*k.interval) + members*retainedWAL*min(k.scale, 1) +
		diskReserve
}

func (k *kubeRun) writesPerSecond() (sum float64) {
	for _, r := range k.resources {
		sum += r.perSecond
	}
	return sum
}

func databasePath(s *harness.Server) string { return filepath.Join(s.Dir, "member", "snap", "db") }

// start creates the members with the starting database, and makes the first one the leader.
func (k *kubeRun) start() error {
	begin := time.Now()
	if err := k.restoreEmpty(); err != nil {
		return err
	}
	if k.pageBytes != 0 {
		if err := repage(databasePath(k.server), k.pageBytes); err != nil {
			return fmt.Errorf("change the page size: %w", err)
		}
	}
	marks, err := seed(k.ctx, databasePath(k.server), k.resources, k.interval)
	if err != nil {
		return fmt.Errorf("write the starting database: %w", err)
	}
	k.firstTarget = marks[0]
	k.revision.Store(marks[1])
	for _, s := range k.members[1:] {
		if err := copyFile(databasePath(k.server), databasePath(s)); err != nil {
			return err
		}
	}
	debug.FreeOSMemory()
	k.note("%d revisions written in %.0f s", marks[1], time.Since(begin).Seconds())
	begin = time.Now()
	for i, s := range k.members {
		if err := s.Launch(); err != nil {
			return err
		}
		k.note("%s: process %d, %s/debug/pprof/", memberName(i), s.Pid(), s.URL)
	}
	for _, s := range k.members {
		if err := awaitReady(k.ctx, s); err != nil {
			return err
		}
	}
	_, err = k.members.leadFromFirst(k.ctx)
	if err := errors.Join(err, k.setSize("size")); err != nil {
		return err
	}
	k.note("started with %.0f MB in %.1f s, anonymous %.0f MB",
		k.values["size"], time.Since(begin).Seconds(), k.members.anonymousMegabytes())
	return nil
}

// restoreEmpty restores each member from the trial's empty database. A restored raft log begins with a snapshot, so no
// member can try to get the records of seed from it.
func (k *kubeRun) restoreEmpty() error {
	etcdutl, err := harness.PeerPath("etcdutl")
	if err != nil {
		return err
	}
	if err := stopServer(k.trial, syscall.SIGTERM); err != nil {
		return err
	}
	empty := k.server.Dir + ".db"
	if err := errors.Join(os.Rename(databasePath(k.server), empty), os.RemoveAll(k.server.Dir)); err != nil {
		return err
	}
	for len(k.members) < k.size.members {
		s, err := k.newMember()
		if err != nil {
			return err
		}
		k.members = append(k.members, s)
	}
	for i, s := range k.members {
		identity := []string{"--name=" + memberName(i), "--initial-cluster=" + k.members.peers()}
		s.SetArgs(slices.Concat(identity, k.serverArgs(k.trial))...)
		args := slices.Concat([]string{"snapshot", "restore", empty, "--skip-hash-check"}, identity,
			[]string{"--data-dir=" + s.Dir, "--initial-advertise-peer-urls=" + s.PeerURL})
		if out, err := exec.CommandContext(k.ctx, etcdutl, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("etcdutl snapshot restore: %w\n%s", err, out)
		}
	}
	return nil
}

func (k *kubeRun) newMember() (*harness.Server, error) {
	return harness.NewServer(harness.Options{Kind: k.server.Kind, Dir: k.server.Dir + "-" + memberName(len(k.members))})
}
