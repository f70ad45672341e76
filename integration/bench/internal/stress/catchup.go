package stress

import (
	"fmt"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (a): watchers that are far behind.
const (
	catchupRevisions  = 200_000
	catchupKeys       = 10_000
	catchupValueBytes = 128
	catchupWatchers   = 10
)

func catchupScenario() runner.Scenario {
	return runner.Scenario{
		Name: "a", Title: "10 watchers start 200,000 revisions behind",
		Headlines: []string{"p99 while", "seconds"},
		Figures: []report.Figure{
			{Key: "p50 before", Title: "put p50 before, ms", Digits: 2},
			{
				Key: "p50 while", Title: "put p50 while they read, ms", Digits: 2,
				Target: report.TimesBefore("p50 while", "p50 before", 1.5),
			},
			{Key: "p99 before", Title: "put p99 before, ms", Digits: 1},
			{Key: "p99 while", Title: "put p99 while they read, ms", Digits: 1},
			{Key: "seconds", Title: "until all have the whole history, s", Digits: 1,
				Target: report.ShareOfEtcd("seconds", 0.5)},
			{Key: "cpu", Title: "server CPU per delivered event, us", Digits: 2},
			{Key: "peak", Title: "peak anonymous memory while they read, MiB"},
			runner.MappedFigure("peak"),
		},
		Play: playCatchup,
	}
}

func playCatchup(t *runner.Trial) error {
	revisions := t.Count(catchupRevisions, 1000)
	key := func(i int) string { return fmt.Sprintf("history/%05d", i%catchupKeys) }
	if err := runner.LoadRevisions(t, revisions, key, make([]byte, catchupValueBytes)); err != nil {
		return err
	}
	t.Note("%d revisions loaded", revisions)
	puts, err := runner.PutProbe(t, runner.Steady, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	quiet := time.Now()
	if err := t.Sleep(runner.BaselineTime); err != nil {
		return err
	}
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	profile := t.Profile("while")
	cpu := t.StartCPU()
	begin := time.Now()
	report, err := readAll(t, rpc.ReadersOrder{
		Connections: catchupWatchers, Streams: catchupWatchers, Watches: 1,
		Key: "history/", End: "history0", Start: 1, Events: revisions,
	})
	if err != nil {
		return err
	}
	end := time.Now()
	used, err := cpu()
	if err != nil {
		return err
	}
	profile()
	timings := puts.Stop(t)
	if report.Complete != catchupWatchers {
		return fmt.Errorf("%d of %d watchers have the whole history", report.Complete, catchupWatchers)
	}
	before, while := meter.Within(timings, quiet, begin), meter.Overlapping(timings, begin, end)
	t.Set("p50 before", before.Quantile(0.5))
	t.Set("p99 before", before.Quantile(0.99))
	t.Set("p50 while", while.Quantile(0.5))
	t.Set("p99 while", while.Quantile(0.99))
	t.Set("seconds", report.Seconds)
	t.Set("cpu", float64(used.Microseconds())/float64(revisions*catchupWatchers))
	peak, err := memory.Peak()
	t.SetMemory("peak", peak)
	return err
}

// readAll has a process of its own read an order to its end.
func readAll(t *runner.Trial, order rpc.ReadersOrder) (rpc.ReadersReport, error) {
	order.Endpoint = t.Server.Endpoint()
	c, err := rpc.StartReaders(t.Ctx, order)
	if err != nil {
		return rpc.ReadersReport{}, err
	}
	defer c.End()
	return c.Done()
}
