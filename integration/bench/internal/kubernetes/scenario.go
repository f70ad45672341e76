package kubernetes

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

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// kubeSize describes a Kubernetes cluster at a sustained peak.
type kubeSize struct {
	name, title string
	// replaced is the number of pods that are replaced each second.
	nodes, pods, events, replaced int
	apiServers, members           int
	memory, restart               report.Target
	// p99 bounds the write latency and the watch lag.
	p99 time.Duration
}

var (
	kubeModest = kubeSize{
		name: ModestName, title: "2,000 nodes on three members", p99: 100 * time.Millisecond,
		nodes: 2000, pods: 60_000, events: 120_000, replaced: 40, apiServers: 3, members: 3,
		memory: report.ShareOfEtcd("anonymous", 0.5),
	}
	kubeSmall = kubeSize{
		name: SmallName, title: "5,000 nodes on three members", p99: 100 * time.Millisecond,
		nodes: 5000, pods: 150_000, events: 300_000, replaced: 100, apiServers: 3, members: 3,
	}
	kubeLarge = kubeSize{
		name: LargeName, title: "30,000 nodes on one member", p99: 100 * time.Millisecond,
		nodes: 30_000, pods: 480_000, events: 4_400_000, replaced: 300, apiServers: 2, members: 1,
		memory: report.AtMost("anonymous", 2000), restart: report.ShareOfEtcd("restart", 1.0/3),
	}
	kubeHuge = kubeSize{
		name: HugeName, title: "50,000 nodes on one member", p99: 250 * time.Millisecond,
		nodes: 50_000, pods: 800_000, events: 7_300_000, replaced: 500, apiServers: 2, members: 1,
	}
	kubeHeadlines = []string{
		"size", "asked", "rate", "failed writes", "p50", "p99", "lag", "cpu", "anonymous", "mapped",
		"longest", "growth", "restart", readP99Key(loadPhase), readsGivenUpKey(loadPhase),
	}
)

const (
	loadPhase, hashPhase, restartPhase = "load", "hash", "restart"
	// generatorGCPercent trades the load generator's memory for CPU, which it shares with the servers.
	generatorGCPercent = 400
)

// kubePhase is a part of the scenario that -phases can select.
type kubePhase struct {
	name    string
	figures func(Options, kubeSize) []report.Figure
	run     func(*kubeRun) error
}

var kubePhases = []kubePhase{
	{loadPhase, Options.loadFigures, (*kubeRun).steadyLoad},
	{hashPhase, Options.hashFigures, (*kubeRun).compareHashes},
	{restartPhase, Options.restartFigures, (*kubeRun).restart},
}

// errDiverged fails the whole trial, unlike other errors of a phase.
var errDiverged = errors.New("the members' hashes differ")

func (o Options) selects(phase string, size kubeSize) bool {
	if o.phases == "" {
		return size.members > 1 || phase == loadPhase || phase == restartPhase
	}
	return slices.Contains(runner.CommaList(o.phases), phase)
}

func (o Options) kubeScenario(size kubeSize) runner.Scenario {
	s := runner.Scenario{
		Name: size.name, Title: size.title, Limit: o.limit, Headlines: kubeHeadlines,
		Figures: []report.Figure{{Key: "size", Title: "database at the start, MB", Better: report.Neither}},
		Play: func(t *runner.Trial) error {
			k := o.newRun(t, size)
			return k.play(k.runPhases)
		},
	}
	for _, phase := range kubePhases {
		if o.selects(phase.name, size) {
			s.Figures = append(s.Figures, phase.figures(o, size)...)
		}
	}
	return s
}

// kubeRun is one trial of a Kubernetes load. The trial's server is the first member.
type kubeRun struct {
	*runner.Trial
	Options
	size      kubeSize
	resources []*resource
	members   runner.Cluster
	// revision is the highest that a write has returned.
	revision atomic.Int64
	// firstTarget is the revision of the first compaction. The compactor starts with the first traffic.
	firstTarget int64
	compactor   *compactor
	// intervals counts those of the load phase, and overloaded tells that -patience ended it.
	intervals  int
	overloaded bool
	// saturating is passed on to the traffic.
	saturating bool
}

func (o Options) newRun(t *runner.Trial, size kubeSize) *kubeRun {
	return &kubeRun{Trial: t, Options: o, size: size, resources: size.resources(t.Scale, o.rate)}
}

// play starts the members, and runs the phases on them.
func (k *kubeRun) play(phases func() error) error {
	if err := runner.RequireSpace(filepath.Dir(k.Server.Dir), k.diskNeeded()); err != nil {
		return err
	}
	defer k.GuardSpace()()
	defer debug.SetGCPercent(debug.SetGCPercent(generatorGCPercent))
	k.members = runner.Cluster{k.Server}
	defer func() { k.members[1:].Close() }()
	defer k.stopCompactor()
	if err := k.start(); err != nil {
		return errors.Join(context.Cause(k.Ctx), err)
	}
	return phases()
}

func (k *kubeRun) runPhases() error {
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
	shown := runner.Scenario{Figures: phase.figures(k.Options, k.size)}
	for _, f := range shown.Figures {
		k.Set(f.Key, math.Inf(1))
	}
	err := phase.run(k)
	if k.Ctx.Err() != nil || errors.Is(err, errDiverged) {
		return cmp.Or(context.Cause(k.Ctx), err)
	}
	k.Note("%s: %s", phase.name, shown.Line(k.Values))
	if err != nil {
		k.Note("%s did not finish: %v", phase.name, err)
	}
	for i, s := range k.members {
		if !s.Running() {
			return fmt.Errorf("%s has ended:\n%s", runner.MemberName(i), s.Log().Ending())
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
	if members > 1 {
		snapshots = 1
	}
	return (members+snapshots)*databaseBytes(k.resources, 2*k.interval) + members*retainedWAL*min(k.Scale, 1) +
		runner.DiskReserve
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
	marks, err := seed(k.Ctx, databasePath(k.Server), k.resources, k.interval)
	if err != nil {
		return fmt.Errorf("write the starting database: %w", err)
	}
	k.firstTarget = marks[0]
	k.revision.Store(marks[1])
	for _, s := range k.members[1:] {
		if err := copyFile(databasePath(k.Server), databasePath(s)); err != nil {
			return err
		}
	}
	debug.FreeOSMemory()
	k.Note("%d revisions written in %.0f s", marks[1], time.Since(begin).Seconds())
	begin = time.Now()
	for i, s := range k.members {
		if err := s.Launch(); err != nil {
			return err
		}
		k.Note("%s: process %d, %s/debug/pprof/", runner.MemberName(i), s.Pid(), s.URL)
	}
	for _, s := range k.members {
		if err := runner.AwaitReady(k.Ctx, s); err != nil {
			return err
		}
	}
	_, err = k.members.LeadFromFirst(k.Ctx)
	if err := errors.Join(err, k.SetSize("size")); err != nil {
		return err
	}
	k.Note("started with %.0f MB in %.1f s, anonymous %.0f MB",
		k.Values["size"], time.Since(begin).Seconds(), anonymousMegabytes(k.members))
	return nil
}

// restoreEmpty restores each member from the trial's empty database. A restored raft log begins with a snapshot, so no
// member can try to get the records of seed from it.
func (k *kubeRun) restoreEmpty() error {
	etcdutl, err := harness.PeerPath("etcdutl")
	if err != nil {
		return err
	}
	if err := runner.StopServer(k.Trial, syscall.SIGTERM); err != nil {
		return err
	}
	empty := k.Server.Dir + ".db"
	if err := errors.Join(os.Rename(databasePath(k.Server), empty), os.RemoveAll(k.Server.Dir)); err != nil {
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
		identity := []string{"--name=" + runner.MemberName(i), "--initial-cluster=" + k.members.Peers()}
		s.SetArgs(slices.Concat(identity, k.serverArgs(k.Trial))...)
		args := slices.Concat([]string{"snapshot", "restore", empty, "--skip-hash-check"}, identity,
			[]string{"--data-dir=" + s.Dir, "--initial-advertise-peer-urls=" + s.PeerURL})
		if out, err := exec.CommandContext(k.Ctx, etcdutl, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("etcdutl snapshot restore: %w\n%s", err, out)
		}
	}
	return nil
}

func (k *kubeRun) newMember() (*harness.Server, error) {
	dir := k.Server.Dir + "-" + runner.MemberName(len(k.members))
	return harness.NewServer(harness.Options{Kind: k.Server.Kind, Dir: dir})
}
