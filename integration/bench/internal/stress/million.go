package stress

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

// Scenario (g): a million keys at rest, and a restart with them.
const (
	millionKeys       = 1_000_000
	millionKeyBytes   = 64
	millionValueBytes = 256
	// millionPuts single puts after the loading bring both servers past their next snapshot, which they take every 10,000
	// entries: a member that has run for a while never replays more.
	millionPuts = 10_000
	// millionSettle is how long a server may tidy up before its memory is looked at: troupe gives memory back after half
	// a minute of calm.
	millionSettle = 45 * time.Second
)

func millionScenario() runner.Scenario {
	return runner.Scenario{
		Name: "g", Title: "1,000,000 keys of 64 bytes with values of 256",
		Headlines: []string{"rest", "restart"},
		Figures: []report.Figure{
			{Key: "rest", Title: "anonymous memory at rest after loading, MiB", Target: report.ShareOfEtcd("rest", 1)},
			runner.MappedFigure("rest"),
			{Key: "peak", Title: "peak anonymous memory while loading, MiB"},
			runner.MappedFigure("peak"),
			{
				Key: "restart", Title: "restart until a linearizable count, s", Digits: 2,
				Target: report.ShareOfEtcd("restart", 0.5),
			},
			{Key: "restart cpu", Title: "CPU of the restart, s", Digits: 2},
			{Key: "rest again", Title: "anonymous memory at rest after the restart, MiB",
				Target: report.ShareOfEtcd("rest again", 1)},
			runner.MappedFigure("rest again"),
		},
		Play: playMillion,
	}
}

func playMillion(t *runner.Trial) error {
	keys := t.Count(millionKeys, 10_000)
	key := func(i int) string {
		k := fmt.Sprintf("million/%08d/", i)
		return k + strings.Repeat("k", millionKeyBytes-len(k))
	}
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	value := make([]byte, millionValueBytes)
	if err := runner.LoadKeys(t, keys, key, value, nil); err != nil {
		return err
	}
	if err := runner.LoadRevisions(t, t.Count(millionPuts, 100), key, value); err != nil {
		return err
	}
	t.Note("%d keys loaded", keys)
	if err := memoryAtRest(t, ""); err != nil {
		return err
	}
	peak, err := memory.Peak()
	if err != nil {
		return err
	}
	t.SetMemory("peak", peak)
	if err := runner.StopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	begin := time.Now()
	if err := t.Server.Run(); err != nil {
		return err
	}
	if err := runner.CountKeys(t, "million/", "million0", keys); err != nil {
		return err
	}
	t.Set("restart", time.Since(begin).Seconds())
	used, err := meter.CPUTime(t.Server.Pid())
	if err != nil {
		return err
	}
	t.Set("restart cpu", used.Seconds())
	return memoryAtRest(t, " again")
}

// memoryAtRest lets the server settle and looks at its memory; the suffix is that of the figures.
func memoryAtRest(t *runner.Trial, suffix string) error {
	if err := t.Sleep(millionSettle); err != nil {
		return err
	}
	resident, err := meter.ReadMemory(t.Server.Pid())
	if err != nil {
		return err
	}
	t.SetMemory("rest"+suffix, resident)
	t.Heap("rest" + suffix)
	return nil
}
