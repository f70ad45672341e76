package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// kubeReads has 400 writes a second.
var kubeReads = kubeSize{
	name: ReadsName, title: "reads that wait for a watch, 1,300 nodes on three members",
	nodes: 1300, pods: 15_000, events: 30_000, replaced: 30, apiServers: 3, members: 3,
}

// The times of ReadsName are these fractions of -interval: 1 s, 6 s, 10 s and 30 s by default.
const (
	warmUpsPerInterval = 60
	windowsPerInterval = 10
	// In that outage both servers keep the log that the follower needs.
	outagesPerInterval = 6
	rewindsPerInterval = 2
)

// The members' roles at the start of each phase.
const (
	leaderIndex   = 0
	followerIndex = 2
	nobody        = -1
)

// readPhase is a situation in which reads are measured.
type readPhase struct {
	name, title string
	// victim is the member that does not stay up. No API server uses it.
	victim int
	// prepare runs under load, before the measurement. It may be nil.
	prepare func(*kubeRun) error
	// disturb starts the situation, and returns when it is over or needs nothing more.
	disturb func(*kubeRun, *traffic) error
	// repair runs after the measurement. It may be nil.
	repair func(*kubeRun)
}

// readPhases ends with the killed leader, which is not started again.
var readPhases = []readPhase{
	{name: "calm", title: "calm", victim: nobody, disturb: func(*kubeRun, *traffic) error { return nil }},
	{name: "compaction", title: "a compaction", victim: nobody, disturb: (*kubeRun).compactOnce},
	{name: "restart", title: "a follower restarts", victim: followerIndex, disturb: (*kubeRun).restartFollower},
	{
		name: "catch-up", title: "a follower catches up", victim: followerIndex,
		prepare: (*kubeRun).keepFollowerDown, disturb: (*kubeRun).launchFollower,
	},
	{name: "resume", title: "the watches resume from history", victim: nobody, disturb: (*kubeRun).resumeWatches},
	{
		name: "freeze", title: "the leader freezes", victim: leaderIndex,
		disturb: signalLeader(syscall.SIGSTOP), repair: func(k *kubeRun) { k.members[leaderIndex].Thaw() },
	},
	{name: "kill", title: "the leader is killed", victim: leaderIndex, disturb: signalLeader(syscall.SIGKILL)},
}

// selectedReadPhases returns those that -phases names, or all.
func (o Options) selectedReadPhases() []readPhase {
	return slices.DeleteFunc(slices.Clone(readPhases), func(p readPhase) bool {
		return o.phases != "" && !slices.Contains(runner.CommaList(o.phases), p.name)
	})
}

func (o Options) readsScenario() runner.Scenario {
	phases := o.selectedReadPhases()
	s := runner.Scenario{
		Name: kubeReads.name, Title: kubeReads.title, Limit: o.limit,
		Play: func(t *runner.Trial) error {
			k := o.newRun(t, kubeReads)
			return k.play(func() error { return k.runReadPhases(phases) })
		},
		Table: func(p runner.Plan, troupe, reference report.Values, brief bool) string {
			return readsTable(phases, p, troupe, reference, brief)
		},
	}
	for _, phase := range phases {
		s.Figures = append(s.Figures, phase.figures()...)
	}
	return s
}

func (k *kubeRun) runReadPhases(phases []readPhase) error {
	for _, phase := range phases {
		if err := k.runReadPhase(phase); err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
	}
	return nil
}

// runReadPhase measures the reads from the start of a situation until its end, and for at least one window. The same
// window for both servers keeps the p99 of the one that ends sooner from being taken over fewer reads.
func (k *kubeRun) runReadPhase(phase readPhase) error {
	if _, err := k.members.LeadFromFirst(k.Ctx); err != nil {
		return err
	}
	staying := slices.Clone(k.members)
	if phase.victim != nobody {
		staying = slices.Delete(staying, phase.victim, phase.victim+1)
	}
	f, err := k.startTraffic(staying)
	if err != nil {
		return err
	}
	defer f.close()
	if err := k.Sleep(k.interval / warmUpsPerInterval); err != nil {
		return err
	}
	if phase.prepare != nil {
		if err := phase.prepare(k); err != nil {
			return err
		}
	}
	if phase.repair != nil {
		defer phase.repair(k)
	}
	begin := time.Now()
	if err := phase.disturb(k, f); err != nil {
		return err
	}
	if err := k.Sleep(time.Until(begin.Add(k.interval / windowsPerInterval))); err != nil {
		return err
	}
	f.finish(k.Trial)
	k.recordReadPhase(phase, f, begin)
	return context.Cause(k.Ctx)
}

func (k *kubeRun) recordReadPhase(phase readPhase, f *traffic, begin time.Time) {
	reads := f.reads.between(begin, f.end)
	k.setReads(phase.name, reads)
	k.Set(longestReadKey(phase.name), reads.Quantile(1))
	k.Note("%s: %d reads in %.1f s, p50 %.1f ms, p99 %.1f ms, longest %.0f ms; write p99 %.0f ms", phase.name, len(reads),
		f.end.Sub(begin).Seconds(), reads.Quantile(0.5), reads.Quantile(0.99), reads.Quantile(1),
		f.writes.since(0).Quantile(0.99))
}

// compactOnce removes one interval of history, and waits until the first member has deleted it.
func (k *kubeRun) compactOnce(*traffic) error {
	return k.WithConn(func(conn *grpc.ClientConn) error {
		return rpc.Compact(k.Ctx, pb.NewKVClient(conn), k.firstTarget)
	})
}

func (k *kubeRun) restartFollower(f *traffic) error {
	follower := *k.Trial
	follower.Server = k.members[followerIndex]
	if err := stopCleanly(&follower); err != nil {
		return err
	}
	return k.launchFollower(f)
}

func (k *kubeRun) keepFollowerDown() error {
	follower := k.members[followerIndex]
	follower.Signal(syscall.SIGKILL)
	<-follower.Exited()
	return k.Sleep(k.interval / outagesPerInterval)
}

func (k *kubeRun) launchFollower(*traffic) error {
	follower := k.members[followerIndex]
	if err := follower.Launch(); err != nil {
		return err
	}
	return k.awaitCatchUp(follower)
}

// resumeWatches moves each API server's watches and reads to the next member. The watches start in the past, as if they
// had been disconnected since then.
func (k *kubeRun) resumeWatches(f *traffic) (err error) {
	missed := int64(k.writesPerSecond() * (k.interval / rewindsPerInterval).Seconds())
	rotated := slices.Concat(k.members[1:], k.members[:1])
	f.watches.close()
	f.watches, err = f.startWatches(k.Ctx, rotated, k.revision.Load()-missed)
	return err
}

func signalLeader(signal syscall.Signal) func(*kubeRun, *traffic) error {
	return func(k *kubeRun, _ *traffic) error {
		k.members[leaderIndex].Signal(signal)
		return nil
	}
}
