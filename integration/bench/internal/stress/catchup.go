package stress

import (
	"fmt"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// Scenario (a): watchers that are far behind. It is a load for the compiler's profile.
const (
	catchupRevisions  = 200_000
	catchupKeys       = 10_000
	catchupValueBytes = 128
	catchupWatchers   = 10
)

func catchupScenario() runner.Scenario {
	return runner.Scenario{
		Name: "a", Title: "10 watchers start 200,000 revisions behind",
		Headlines: []string{"seconds"},
		Figures: []report.Figure{
			{Key: "seconds", Title: "until all have the whole history, s", Digits: 1,
				Target: report.ShareOfEtcd("seconds", 0.5)},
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
	profile := t.Profile("while")
	report, err := readAll(t, rpc.ReadersOrder{
		Connections: catchupWatchers, Streams: catchupWatchers, Watches: 1,
		Key: "history/", End: "history0", Start: 1, Events: revisions,
	})
	if err != nil {
		return err
	}
	profile()
	puts.Stop(t)
	if report.Complete != catchupWatchers {
		return fmt.Errorf("%d of %d watchers have the whole history", report.Complete, catchupWatchers)
	}
	t.Set("seconds", report.Seconds)
	return nil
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
