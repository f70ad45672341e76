//go:build long

package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
	"troupe/integration/internal/history"
)

// methods must each have been answered, or a verdict would prove little.
var methods = []string{
	"Range", "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseRevoke",
	"Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Observe", "Resign",
}

type group = []*clustertest.Member

// run is the cluster of one plan.
type run struct {
	plan
	*clustertest.Cluster
	t      *testing.T
	random *rand.Rand
	load   *clustertest.Workload
	writes sender
	// answered counts the calls of finished workloads, by method.
	answered map[string]int
	// longest is the longest episode of this workload, apart from calm ones.
	longest time.Duration
	hadEtcd bool
	// trueReports counts the reports of each member up to its last repair.
	trueReports map[*clustertest.Member]int
	// cgroup is empty unless the plan resizes. containers are the words that run each member in its own.
	cgroup     string
	containers map[*clustertest.Member][]string

	now underWay
}

// newRun prepares a cluster with what its faults need. Only without the proxies of a partition does a killed leader
// refuse connections.
func newRun(t *testing.T, p plan) *run {
	t.Log(p)
	r := &run{plan: p, t: t, random: rand.New(rand.NewPCG(p.seed, 1)), answered: map[string]int{},
		trueReports: map[*clustertest.Member]int{}, containers: map[*clustertest.Member][]string{}}
	r.writes.failures = map[string]int{}
	faults := p.faults()
	if faults.has(resizes) {
		var err error
		if r.cgroup, err = cgroup.New("memory"); errors.Is(err, cgroup.ErrUnavailable) {
			t.Skip(err)
		}
		must(t, err)
		t.Cleanup(func() { must(t, cgroup.Remove(r.cgroup)) })
	}
	r.Cluster = clustertest.New(t, clustertest.Options{Kinds: p.programs, Partitions: faults.has(partitions),
		SlowDisks: faults.has(slowDisks) || faults.has(fullDisks)})
	return r
}

func (r *run) playAll() {
	r.start()
	r.startWorkload()
	abandoned := r.grant(time.Second)
	for _, e := range r.episodes {
		r.play(e)
	}
	r.awaitExpiry(abandoned)
	r.finishWorkload()
	for _, method := range methods {
		if r.answered[method] == 0 && !*emulated {
			r.t.Errorf("no call of %s was answered", method)
		}
	}
	if r.losesWrites() {
		exceptionsUsed.Add(mixedWrite, r.writes.failed())
	} else if r.writes.failed() > 0 { // the history lacks the calls for roles
		r.t.Errorf("the leader's failure has failed writes: %v", &r.writes.tally)
	}
	if r.restores {
		r.restore()
	}
}

func (r *run) start() {
	r.launch(r.Members...)
	r.Start(r.t)
}

// launch starts members without waiting for them, each with the flags of its present program.
func (r *run) launch(members ...*clustertest.Member) {
	for _, m := range members {
		m.SetArgs(r.flags(m)...)
		m.SetPrefix(r.container(m)...)
		m.Launch(r.t)
		r.hadEtcd = r.hadEtcd || isEtcd(m)
	}
}

func isEtcd(m *clustertest.Member) bool { return m.Kind == harness.Etcd || m.Kind == harness.Etcd35 }

// healsItself reports whether troupe's members have --initial-cluster-state=auto.
func (r *run) healsItself() bool { return r.faults().has(damages) || r.faults().has(lostVolumes) }

func (r *run) flags(m *clustertest.Member) []string {
	flags := []string{
		fmt.Sprint("--election-timeout=", r.election.Milliseconds()),
		fmt.Sprint("--heartbeat-interval=", r.election.Milliseconds()/10),
		fmt.Sprint("--raft-read-timeout=", 5*r.election),
	}
	if r.shortLog {
		flags = append(flags, "--snapshot-count=50", "--snapshot-catchup-entries=100")
	}
	if isEtcd(m) {
		return flags
	}
	// The WAL would otherwise be sent wherever it is smaller than the database.
	if slices.ContainsFunc(r.faults(), func(f fault) bool { return f.kind == partitions && f.has(shortLog) }) {
		flags = append(flags, "--wal-catchup-bytes=-1")
	}
	if r.healsItself() {
		flags = append(flags, "--initial-cluster-state=auto", "--initial-cluster", r.InitialCluster(),
			fmt.Sprint("--learner-promote-after=", r.election))
	}
	return flags
}

func (r *run) startWorkload() {
	r.load = r.StartWorkload(r.t, r.random.Uint64())
	if !*emulated {
		r.load.SetValueBytes(r.valueBytes)
		r.load.AddImpatientCallers(r.random.Uint64())
	}
	r.longest = 0
	r.hadEtcd = slices.ContainsFunc(r.Members, isEtcd)
	r.load.Progress(r.t, 5)
}

func (r *run) finishWorkload() {
	result := r.load.Finish(r.t)
	for e, n := range result.ExceptionsUsed.Uses() {
		exceptionsUsed.Add(e, n)
	}
	if r.hadEtcd && r.programs[0] == harness.Troupe {
		result = without(result, etcdLease, history.LeaseLasts, history.TrueExpiry)
	}
	must(r.t, result.Err())
	r.Converge(r.t)
	r.forbidDamageReports(r.Members...)
	for method, n := range result.Succeeded {
		r.answered[method] += n
	}
}

func (r *run) renewWorkload() {
	r.finishWorkload()
	r.startWorkload()
}

// checkSoFar demands every guarantee, before etcd joins and weakens some.
func (r *run) checkSoFar() { must(r.t, r.load.History.Check().Err()) }

// hold lets a fault last for a random time. No assertion depends on that time.
func (r *run) hold(least, most time.Duration) {
	time.Sleep(least + time.Duration(r.random.Int64N(int64(most-least))))
}

func (r *run) oneIn(n int) bool { return r.random.IntN(n) == 0 }

func (r *run) note(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("%s, %.3f s: %s", time.Now().Format("15:04:05.000"), r.load.History.Elapsed().Seconds(),
		fmt.Sprintf(format, args...))
}
