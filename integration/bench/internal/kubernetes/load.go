package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

const (
	// fullRate is the share of the asked writes that counts as all of them: some are in flight when the load ends.
	fullRate = 0.99
	// keepingUp is the share of the asked writes below which an interval counts against -patience.
	keepingUp    = 0.9
	growthTarget = 2 // percent
)

// latencyTarget asks for a latency under the size's bound.
func (s kubeSize) latencyTarget(key string) report.Target {
	bound := float64(s.p99.Milliseconds())
	return report.Target{
		Text: fmt.Sprintf("under %.0f", bound),
		Met:  func(troupe, _ report.Values) bool { return troupe[key] < bound },
	}
}

func compactionKey(n int) string { return fmt.Sprintf("compaction %d", n) }

func (o Options) loadFigures(size kubeSize) []report.Figure {
	full := report.Target{Text: "as asked", Met: func(v, _ report.Values) bool { return v["rate"] >= fullRate*v["asked"] }}
	figures := []report.Figure{
		{Key: "asked", Title: "writes per second asked", Better: report.Neither},
		{Key: "rate", Title: "writes per second achieved", Better: report.Higher, Target: full},
		{Key: "duration", Title: "duration of the load, s", Better: report.Neither},
		{Key: "failed writes", Title: "failed writes", Target: report.AtMost("failed writes", 0)},
		{Key: "p50", Title: "write p50, ms", Digits: 1},
		{Key: "p99", Title: "write p99, ms", Target: size.latencyTarget("p99")},
		{Key: "lag", Title: "watch lag p99, ms", Target: size.latencyTarget("lag")},
		{Key: "lost", Title: "events not delivered", Target: report.AtMost("lost", 0)},
	}
	figures = append(figures, readFigures(loadPhase)...)
	figures = append(figures, []report.Figure{
		{Key: "cpu", Title: "CPU of all members per write, us"},
		{Key: "own cpu", Title: "CPU of the load generator per write, us", Better: report.Neither},
		{Key: "anonymous", Title: "peak anonymous memory of a member, MB", Target: size.memory},
		{Key: "mapped", Title: "peak mapped pages of a member, MB", Better: report.Neither},
	}...)
	figures = append(figures, busyFigures()...)
	for n := 1; n <= o.compactions; n++ {
		key := compactionKey(n)
		figures = append(figures,
			report.Figure{Key: key, Title: key + ", s", Digits: 1, Better: report.Neither},
			report.Figure{Key: key + " size", Title: "database after " + key + ", MB", Better: report.Neither})
	}
	return append(figures,
		report.Figure{Key: "longest", Title: "longest compaction, s", Digits: 1,
			Target: report.AtMost("longest", o.interval.Seconds()/2)},
		report.Figure{
			Key: "growth", Title: "growth of the database in the last interval, %", Digits: 1, Better: report.Neither,
			Target: report.AtMost("growth", growthTarget),
		})
}

// steadyLoad runs the traffic until half an interval after the last compaction has started. If that compaction is not
// done by then, it gets the other half.
func (k *kubeRun) steadyLoad() error {
	f, err := k.startTraffic(k.members)
	if err != nil {
		return err
	}
	defer f.close()
	k.compactor = k.startCompactor(k.firstTarget)
	before, err := k.usage(f)
	if err != nil {
		return err
	}
	peak := watchMemory(k.members)
	setBusy := k.watchActors()
	after, err := k.runIntervals(f, before)
	setBusy()
	anonymous, mapped := peak()
	k.Set("anonymous", anonymous)
	k.Set("mapped", mapped)
	if err != nil {
		return err
	}
	k.setCompactions()
	f.finish(k.Trial)
	seconds, written := after.at.Sub(f.begin).Seconds(), float64(after.written)
	writes := f.writes.since(0)
	k.Set("asked", k.writesPerSecond())
	k.Set("rate", written/seconds)
	k.Set("duration", seconds)
	k.Set("failed writes", float64(f.failed.Load()))
	k.Set("p50", writes.Quantile(0.5))
	k.Set("p99", writes.Quantile(0.99))
	k.Set("lag", f.lags.since(0).Quantile(0.99))
	k.Set("lost", float64(f.lost.Load()))
	k.setReads(loadPhase, f.reads.between(f.begin, f.end))
	k.Set("cpu", float64((after.servers-before.servers).Microseconds())/written)
	k.Set("own cpu", float64((after.own-before.own).Microseconds())/written)
	return nil
}

// runIntervals reports on each interval of the load, and returns the usage at its end.
func (k *kubeRun) runIntervals(f *traffic, last usage) (usage, error) {
	var writes, lags, slow int
	for n := 1; n <= k.compactions && !k.overloaded; n++ {
		if err := k.awaitInterval(f.begin.Add(time.Duration(n-1)*k.interval), n); err != nil {
			return last, err
		}
		now, err := k.usage(f)
		if err != nil {
			return last, err
		}
		elapsed := now.at.Sub(last.at)
		rate := float64(now.written-last.written) / elapsed.Seconds()
		w, l := f.writes.since(writes), f.lags.since(lags)
		k.Note("interval %d: %.0f of %.0f writes/s, %d failed, p50 %.1f ms, p99 %.0f ms, longest %.0f ms, "+
			"watch lag p99 %.0f ms, anonymous %.0f MB, cores: members %.2f, generator %.2f",
			n, rate, k.writesPerSecond(), now.failed-last.failed, w.Quantile(0.5), w.Quantile(0.99), w.Quantile(1),
			l.Quantile(0.99), anonymousMegabytes(k.members),
			float64(now.servers-last.servers)/float64(elapsed), float64(now.own-last.own)/float64(elapsed))
		if slow++; rate >= keepingUp*k.writesPerSecond() {
			slow = 0
		}
		k.intervals, k.overloaded = n, k.patience > 0 && slow >= k.patience
		last, writes, lags = now, writes+len(w), lags+len(l)
	}
	return last, nil
}

// awaitInterval waits for the end of the n-th interval. It takes profiles at its start and in its middle.
func (k *kubeRun) awaitInterval(begin time.Time, n int) error {
	half := k.interval / 2
	finish := k.members.Profile(k.Profiles, fmt.Sprintf("compaction-%d", n))
	err := k.Sleep(time.Until(begin.Add(half)))
	finish()
	if err != nil {
		return err
	}
	if n == k.compactions {
		// setCompactions reports a compaction that does not finish.
		_ = retry(k.Ctx, time.Until(begin.Add(k.interval)), func(context.Context) error {
			if _, finished := k.compactor.result(n); !finished {
				return errors.New("still compacting")
			}
			return nil
		})
		return context.Cause(k.Ctx)
	}
	if half >= runner.ProfileSeconds*time.Second {
		defer k.members.Profile(k.Profiles, fmt.Sprintf("after-compaction-%d", n))()
	}
	return k.Sleep(time.Until(begin.Add(k.interval)))
}

func (k *kubeRun) setCompactions() {
	longest, size, growth := 0.0, k.Values["size"], 0.0
	for n := k.intervals + 1; n <= k.compactions; n++ {
		k.Set(compactionKey(n), math.NaN())
		k.Set(compactionKey(n)+" size", math.NaN())
	}
	for n := 1; n <= k.intervals; n++ {
		c, finished := k.compactor.result(n)
		k.Set(compactionKey(n), c.seconds)
		k.Set(compactionKey(n)+" size", c.megabytes)
		longest, growth = max(longest, c.seconds), math.NaN()
		if finished {
			growth, size = 100*(c.megabytes/size-1), c.megabytes
		}
	}
	k.Set("longest", longest)
	k.Set("growth", growth)
}

// usage is the counters of the load at one moment.
type usage struct {
	at              time.Time
	servers, own    time.Duration
	written, failed int64
}

func (k *kubeRun) usage(f *traffic) (usage, error) {
	servers, err := runner.SumOver(k.members, meter.CPUTime)
	own, ownErr := meter.CPUTime(os.Getpid())
	return usage{time.Now(), servers, own, f.written.Load(), f.failed.Load()}, errors.Join(err, ownErr)
}

// anonymousMegabytes returns the anonymous memory of the member that has most.
func anonymousMegabytes(c runner.Cluster) float64 { return mostMegabytes(c, meter.AnonymousMemory) }

func mostMegabytes(c runner.Cluster, read func(pid int) (float64, error)) (most float64) {
	for _, s := range c {
		if mebibytes, err := read(s.Pid()); err == nil {
			most = max(most, mebibytes*(1<<20)/meter.Megabyte)
		}
	}
	return most
}

// watchMemory samples the members' memory until the returned function is called, which returns the peaks in MB.
func watchMemory(c runner.Cluster) (peak func() (anonymous, mapped float64)) {
	var anonymous, mapped float64
	stop := meter.Repeat(func() {
		anonymous = max(anonymous, anonymousMegabytes(c))
		mapped = max(mapped, mostMegabytes(c, meter.MappedMemory))
	})
	return func() (float64, float64) {
		stop()
		return anonymous, mapped
	}
}
