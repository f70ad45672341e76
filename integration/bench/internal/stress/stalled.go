package stress

import (
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (b): streams that stop reading large values, and read again.
const (
	stalledStreams     = 200
	stalledConnections = 20
	stalledValueBytes  = 64 << 10
	// stalledWrites is how much history piles up: 32 MiB for each stream, 6.25 GiB to deliver in all.
	stalledWrites = 512
	// stalledMeasured is how many times as many writes are measured before that, and while nobody reads.
	stalledMeasured  = 5
	stalledMemoryMax = 600 // MiB
	// stalledNoise is how far two p99 of the same situation are apart on a shared machine.
	stalledNoise = 1.25
)

// stalledPace is 6.25 MiB/s of 64 KiB values: much for such a server, little for a disk.
var stalledPace = runner.Pace{Clients: 4, PerSecond: 100}

func stalledScenario() runner.Scenario {
	return runner.Scenario{
		Name: "b", Title: "200 streams of 64 KiB values stop reading, then read",
		Headlines: []string{"p99 reading", "peak"},
		Figures: []report.Figure{
			{Key: "p99 before", Title: "put p99 before (64 KiB values), ms", Digits: 1},
			{
				Key: "p99 stopped", Title: "put p99 while nobody reads, ms", Digits: 1,
				Target: report.TimesBefore("p99 stopped", "p99 before", stalledNoise),
			},
			{
				Key: "p99 reading", Title: "put p99 while all read again, ms", Digits: 1,
				Target: report.TimesBefore("p99 reading", "p99 before", stalledNoise),
			},
			// The writes that they leave unread are a fifth of those that are measured while nobody reads.
			{Key: "p95 unread", Title: "put p95 of what they leave unread, ms", Digits: 1},
			{Key: "p50 reading", Title: "put p50 while all read again, ms", Digits: 2},
			{Key: "peak stopped", Title: "peak anonymous memory while nobody reads, MiB"},
			runner.MappedFigure("peak stopped"),
			{Key: "peak", Title: "peak anonymous memory, MiB", Target: report.AtMost("peak", stalledMemoryMax)},
			runner.MappedFigure("peak"),
			{Key: "seconds", Title: "until all have everything, s", Digits: 1},
			{
				Key: "lost", Title: "streams without complete sequence or compaction cancel", Digits: 0,
				Target: report.AtMost("lost", 0),
			},
		},
		Play: playStalled,
	}
}

func playStalled(t *runner.Trial) error {
	limited := stalledPace
	limited.Requests = t.Count(stalledWrites, 64)/limited.Clients - 1
	// Before: the same writes, watched by nobody, and more of them: the p99 of a few hundred is chance.
	longer := limited
	longer.Requests *= stalledMeasured
	before, err := putsToTheEnd(t, longer, "before/")
	if err != nil {
		return err
	}
	last, err := runner.Revision(t)
	if err != nil {
		return err
	}
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	memoryStopped := meter.WatchMemory(t.Server.Pid())
	defer memoryStopped.Stop()
	c, err := rpc.StartReaders(t.Ctx, rpc.ReadersOrder{
		Endpoint: t.Server.Endpoint(), Connections: stalledConnections, Streams: stalledStreams, Watches: 1,
		Key: "watched/", End: "watched0", Start: last + 1, Events: limited.Sent(), Hold: true,
	})
	if err != nil {
		return err
	}
	defer c.End()
	unread, err := putsToTheEnd(t, limited, "watched/")
	if err != nil {
		return err
	}
	// Those that the streams leave unread cannot be more, each is 64 KiB for every stream. What is written after them is
	// watched by nobody, while nobody reads.
	longer.Requests -= limited.Requests
	further, err := putsToTheEnd(t, longer, "further/")
	if err != nil {
		return err
	}
	stopped := unread.With(further)
	peakStopped, err := memoryStopped.Peak()
	if err != nil {
		return err
	}
	t.Note("%d values written past %d streams that do not read", limited.Sent(), stalledStreams)
	t.Set("p99 before", before.Quantile(0.99))
	t.Set("p95 unread", unread.Quantile(0.95))
	t.Set("p99 stopped", stopped.Quantile(0.99))
	t.SetMemory("peak stopped", peakStopped)
	if err := readAgain(t, c); err != nil {
		return err
	}
	peak, err := memory.Peak()
	t.SetMemory("peak", peak)
	return err
}

// putsToTheEnd lets a probe send all it has to send.
func putsToTheEnd(t *runner.Trial, at runner.Pace, prefix string) (meter.Latencies, error) {
	begin := time.Now()
	puts, err := runner.PutProbe(t, at, prefix, stalledValueBytes)
	if err != nil {
		return nil, err
	}
	puts.Wait()
	return meter.Within(puts.Stop(t), begin, time.Now()), nil
}

// readAgain lets the streams read while the writers go on, on keys that nobody watches: else there would be no end.
func readAgain(t *runner.Trial, c *rpc.Child) error {
	puts, err := runner.PutProbe(t, stalledPace, "another/", stalledValueBytes)
	if err != nil {
		return err
	}
	profile := t.Profile("reading")
	begin := time.Now()
	if err := c.Resume(); err != nil {
		return err
	}
	report, err := c.Done()
	if err != nil {
		return err
	}
	end := time.Now()
	profile()
	reading := meter.Overlapping(puts.Stop(t), begin, end)
	t.Set("p99 reading", reading.Quantile(0.99))
	t.Set("p50 reading", reading.Quantile(0.5))
	t.Set("seconds", report.Seconds)
	t.Set("lost", float64(stalledStreams-report.Complete-report.Cancelled))
	return nil
}
