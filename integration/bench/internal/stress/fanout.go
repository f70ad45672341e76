package stress

import (
	"fmt"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (e): many watchers of one key.
const (
	fanoutStreams     = 20
	fanoutWatches     = 100 // on each stream, as etcd's own benchmark tool does
	fanoutValueBytes  = 256
	fanoutShare       = 1.0 / 3
	fanoutOwnStreams  = 2000
	fanoutConnections = 20
)

// fanoutPace is the rate of etcd's own watch-latency benchmark: 200,000 events a second with 2,000 watchers. At lower
// rates what the server does at rest is a large part of what an event seems to cost.
var fanoutPace = runner.Pace{Clients: 1, PerSecond: 100, Requests: 400}

func fanoutScenario() runner.Scenario {
	return runner.Scenario{
		Name: "e", Title: "2,000 watchers of one key",
		Headlines: []string{"cpu"},
		Figures: []report.Figure{
			{
				Key: "cpu", Title: "server CPU per delivered event, 20 streams of 100, us", Digits: 2,
				Target: report.ShareOfEtcd("cpu", fanoutShare),
			},
			{Key: "p99", Title: "put p99, ms", Digits: 1},
			{Key: "peak", Title: "peak anonymous memory, MiB"},
			runner.MappedFigure("peak"),
			{
				Key: "cpu each", Title: "server CPU per delivered event, a stream each, us", Digits: 2,
				Target: report.ShareOfEtcd("cpu each", fanoutShare),
			},
			{Key: "p99 each", Title: "put p99, a stream each, ms", Digits: 1},
			{Key: "peak each", Title: "peak anonymous memory, a stream each, MiB"},
			runner.MappedFigure("peak each"),
		},
		Play: playFanout,
	}
}

func playFanout(t *runner.Trial) error {
	if err := fanOut(t, fanoutStreams, fanoutWatches, ""); err != nil {
		return err
	}
	return fanOut(t, fanoutOwnStreams, 1, " each")
}

// fanOut delivers every put of one key to all watchers, and names its figures with the suffix.
func fanOut(t *runner.Trial, streams, watches int, suffix string) error {
	at := fanoutPace
	at.Requests = t.Count(at.Requests, 20)
	last, err := runner.Revision(t)
	if err != nil {
		return err
	}
	key := "fanout" + suffix + "/"
	c, err := rpc.StartReaders(t.Ctx, rpc.ReadersOrder{
		Endpoint: t.Server.Endpoint(), Connections: fanoutConnections, Streams: streams, Watches: watches,
		Key: key + "00", Start: last + 1, Events: at.Sent(),
	})
	if err != nil {
		return err
	}
	defer c.End()
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	cpu := t.StartCPU()
	profile := t.Profile("fanout" + suffix)
	begin := time.Now()
	puts, err := runner.PutProbe(t, at, key, fanoutValueBytes)
	if err != nil {
		return err
	}
	report, err := c.Done()
	if err != nil {
		return err
	}
	used, err := cpu()
	if err != nil {
		return err
	}
	profile()
	timings := puts.Stop(t)
	if report.Complete != streams*watches {
		return fmt.Errorf("%d of %d watches have every event", report.Complete, streams*watches)
	}
	t.Set("cpu"+suffix, float64(used.Microseconds())/float64(streams*watches*at.Sent()))
	t.Set("p99"+suffix, meter.Within(timings, begin, time.Now()).Quantile(0.99))
	peak, err := memory.Peak()
	t.SetMemory("peak"+suffix, peak)
	return err
}
