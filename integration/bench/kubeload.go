package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"
)

const (
	// fullRate is the share of the asked writes that counts as all of them: some are in flight when the load ends.
	fullRate = 0.99
	// keepingUp is the share of the asked writes below which an interval counts against -patience.
	keepingUp     = 0.9
	latencyTarget = 100 // ms
	latencyShare  = 20
	growthTarget  = 2 // percent
)

// fastOrFarBelowEtcd asks for a latency under latencyTarget, or at most a twentieth of etcd's.
func fastOrFarBelowEtcd(key string) target {
	return target{
		text: fmt.Sprintf("under %d, or 1/%d of etcd's", latencyTarget, latencyShare),
		met: func(troupe, etcd values) bool {
			return troupe[key] < latencyTarget || troupe[key] <= etcd[key]/latencyShare
		},
	}
}

func compactionKey(n int) string { return fmt.Sprintf("compaction %d", n) }

func (o capacityOptions) loadFigures(size kubeSize) []figure {
	full := target{text: "as asked", met: func(v, _ values) bool { return v["rate"] >= fullRate*v["asked"] }}
	figures := []figure{
		{key: "asked", title: "writes per second asked", better: neither},
		{key: "rate", title: "writes per second achieved", better: higher, target: full},
		{key: "duration", title: "duration of the load, s", better: neither},
		{key: "failed writes", title: "failed writes", target: atMost("failed writes", 0)},
		{key: "p50", title: "write p50, ms", digits: 1},
		{key: "p99", title: "write p99, ms", target: fastOrFarBelowEtcd("p99")},
		{key: "lag", title: "watch lag p99, ms", target: fastOrFarBelowEtcd("lag")},
		{key: "lost", title: "events not delivered", target: atMost("lost", 0)},
		{key: "cpu", title: "CPU of all members per write, us"},
		{key: "own cpu", title: "CPU of the load generator per write, us", better: neither},
		{key: "anonymous", title: "peak anonymous memory of a member, MB", target: size.memory},
	}
	for n := 1; n <= o.compactions; n++ {
		key := compactionKey(n)
		figures = append(figures,
			figure{key: key, title: key + ", s", digits: 1, better: neither},
			figure{key: key + " size", title: "database after " + key + ", MB", better: neither})
	}
	return append(figures,
		figure{key: "longest", title: "longest compaction, s", digits: 1, target: atMost("longest", o.interval.Seconds()/2)},
		figure{
			key: "growth", title: "growth of the database in the last interval, %", digits: 1, better: neither,
			target: atMost("growth", growthTarget),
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
	peak := k.members.watchMemory()
	after, err := k.runIntervals(f, before)
	k.set("anonymous", peak())
	if err != nil {
		return err
	}
	k.setCompactions()
	f.finish(k.trial)
	seconds, written := after.at.Sub(f.begin).Seconds(), float64(after.written)
	writes := f.writes.since(0)
	k.set("asked", k.writesPerSecond())
	k.set("rate", written/seconds)
	k.set("duration", seconds)
	k.set("failed writes", float64(f.failed.Load()))
	k.set("p50", writes.quantile(0.5))
	k.set("p99", writes.quantile(0.99))
	k.set("lag", f.lags.since(0).quantile(0.99))
	k.set("lost", float64(f.lost.Load()))
	k.set("cpu", float64((after.servers-before.servers).Microseconds())/written)
	k.set("own cpu", float64((after.own-before.own).Microseconds())/written)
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
		k.note("interval %d: %.0f of %.0f writes/s, %d failed, p50 %.1f ms, p99 %.0f ms, longest %.0f ms, "+
			"watch lag p99 %.0f ms, anonymous %.0f MB, cores: members %.2f, generator %.2f",
			n, rate, k.writesPerSecond(), now.failed-last.failed, w.quantile(0.5), w.quantile(0.99), w.quantile(1),
			l.quantile(0.99), k.members.anonymousMegabytes(),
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
	finish := k.members.profile(k.profiles, fmt.Sprintf("compaction-%d", n))
	err := k.rest(time.Until(begin.Add(half)))
	finish()
	if err != nil {
		return err
	}
	if n == k.compactions {
		// setCompactions reports a compaction that does not finish.
		_ = retry(k.ctx, time.Until(begin.Add(k.interval)), func(context.Context) error {
			if _, finished := k.compactor.result(n); !finished {
				return errors.New("still compacting")
			}
			return nil
		})
		return context.Cause(k.ctx)
	}
	if half >= profileSeconds*time.Second {
		defer k.members.profile(k.profiles, fmt.Sprintf("after-compaction-%d", n))()
	}
	return k.rest(time.Until(begin.Add(k.interval)))
}

func (k *kubeRun) setCompactions() {
	longest, size, growth := 0.0, k.values["size"], 0.0
	for n := k.intervals + 1; n <= k.compactions; n++ {
		k.set(compactionKey(n), math.NaN())
		k.set(compactionKey(n)+" size", math.NaN())
	}
	for n := 1; n <= k.intervals; n++ {
		c, finished := k.compactor.result(n)
		k.set(compactionKey(n), c.seconds)
		k.set(compactionKey(n)+" size", c.megabytes)
		longest, growth = max(longest, c.seconds), math.NaN()
		if finished {
			growth, size = 100*(c.megabytes/size-1), c.megabytes
		}
	}
	k.set("longest", longest)
	k.set("growth", growth)
}

// usage is the counters of the load at one moment.
type usage struct {
	at              time.Time
	servers, own    time.Duration
	written, failed int64
}

func (k *kubeRun) usage(f *traffic) (usage, error) {
	servers, err := sumOver(k.members, cpuTime)
	own, ownErr := cpuTime(os.Getpid())
	return usage{time.Now(), servers, own, f.written.Load(), f.failed.Load()}, errors.Join(err, ownErr)
}

// anonymousMegabytes returns the anonymous memory of the member that has most.
func (c cluster) anonymousMegabytes() (most float64) {
	for _, s := range c {
		if mebibytes, err := anonymousMemory(s.Pid()); err == nil {
			most = max(most, mebibytes*(1<<20)/megabyte)
		}
	}
	return most
}

// watchMemory samples anonymousMegabytes until the returned function is called, which returns the peak.
func (c cluster) watchMemory() (peak func() float64) {
	var most float64
	stop := repeat(func() { most = max(most, c.anonymousMegabytes()) })
	return func() float64 {
		stop()
		return most
	}
}
