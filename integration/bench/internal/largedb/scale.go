package largedb

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The scale scenario: maintenance of a database of 8 GB, compared with one of a tenth the size.
const (
	scaleName            = "scale"
	smallSize, largeSize = "0.8 GB", "8 GB"
	scaleKeys            = 780_000
	scaleTarget          = 1.5
	scaleLimit           = 45 * time.Minute
	scaleQuotaFlag       = "--quota-backend-bytes=12000000000"
	// scaleDiskPerKey covers three copies: the database, the sender's snapshot file and the new member's database.
	scaleDiskPerKey = 3 * 10_400
	// walAllowance is how much a data directory may hold besides the database when a step starts.
	walAllowance = 1.5 * meter.Gigabyte
	// purgeLimit covers several of the 30 s intervals at which old WAL segments are deleted.
	purgeLimit = 2 * time.Minute
)

// scaleSteps run in this order. Each records its figures under the given name.
var scaleSteps = []struct {
	name string
	run  func(t *runner.Trial, name string, keys int) error
}{{"restart", scaleRestart}, {"defragmentation", scaleDefragment}, {"catch-up", scaleCatchUp}}

// ScaleScenario compares maintenance at 0.8 GB and at 8 GB.
func ScaleScenario() runner.Scenario {
	s := runner.Scenario{
		Name: scaleName, Title: "restart, defragmentation and catch-up of a new member at 0.8 GB and 8 GB",
		Headlines: []string{"restart at " + largeSize, "catch-up at " + largeSize},
		Limit:     scaleLimit, Play: playScale,
		Args: func(string) ([]string, error) { return []string{scaleQuotaFlag}, nil },
		Figures: []report.Figure{
			{Key: smallSize, Title: "small database, MB", Better: report.Neither},
			{Key: largeSize, Title: "large database, MB", Better: report.Neither},
		},
	}
	for _, step := range scaleSteps {
		for _, size := range []string{smallSize, largeSize} {
			name := step.name + " at " + size
			s.Figures = append(s.Figures,
				report.Figure{Key: name, Title: name + ", s per GB", Digits: 2},
				report.Figure{Key: name + " anonymous", Title: name + ", peak anonymous MiB"},
				runner.MappedFigure(name+" anonymous"),
			)
		}
		s.Figures = append(s.Figures,
			report.FactorFigure(step.name, step.name+" per GB, 8 GB relative to 0.8 GB", scaleTarget))
	}
	return s
}

func playScale(t *runner.Trial) error {
	keys, dir := t.Count(scaleKeys, 1000), filepath.Dir(t.Server.Dir)
	if err := runner.RequireSpace(dir, float64(keys)*scaleDiskPerKey+walAllowance+runner.DiskReserve); err != nil {
		return err
	}
	defer t.GuardSpace()()
	if err := playSize(t, smallSize, keys/10); err != nil {
		return errors.Join(context.Cause(t.Ctx), err)
	}
	if err := runner.StopServer(t, syscall.SIGKILL); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(t.Server.Dir), t.Server.Run()); err != nil {
		return err
	}
	if err := playSize(t, largeSize, keys); err != nil {
		return errors.Join(context.Cause(t.Ctx), err)
	}
	for _, step := range scaleSteps {
		t.Set(step.name+report.FactorSuffix, t.Values[step.name+" at "+largeSize]/t.Values[step.name+" at "+smallSize])
	}
	return nil
}

// playSize loads an empty server and runs every step on it.
func playSize(t *runner.Trial, size string, keys int) error {
	begin := time.Now()
	if err := runner.LoadBulk(t, keys); err != nil {
		return err
	}
	if err := runner.LoadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return err
	}
	t.Note("%s: %d keys loaded in %.0f s", size, keys, time.Since(begin).Seconds())
	for _, step := range scaleSteps {
		if err := errors.Join(t.Sleep(runner.SettleTime), t.SetSize(size)); err != nil {
			return err
		}
		bytes, name := t.Values[size]*meter.Megabyte, step.name+" at "+size
		if err := awaitPurge(t, bytes+walAllowance); err != nil {
			return err
		}
		if err := step.run(t, name, keys); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		seconds := t.Values[name+" seconds"]
		t.Set(name, seconds*meter.Gigabyte/bytes)
		t.Note("%s: %.0f MB in %.2f s, %.2f s per GB, peak anonymous %.0f MiB",
			name, t.Values[size], seconds, t.Values[name], t.Values[name+" anonymous"])
	}
	return nil
}

func scaleRestart(t *runner.Trial, name string, keys int) error {
	if err := runner.StopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	if err := t.Server.Launch(); err != nil {
		return err
	}
	return measureStep(t, name, t.Server, func() error {
		return errors.Join(runner.AwaitReady(t.Ctx, t.Server), runner.CountKeys(t, runner.BulkPrefix, runner.BulkEnd, keys))
	})
}

func scaleDefragment(t *runner.Trial, name string, keys int) error {
	defer t.Profile(name)()
	return errors.Join(measureStep(t, name, t.Server, t.Defragment),
		runner.CountKeys(t, runner.BulkPrefix, runner.BulkEnd, keys))
}

func scaleCatchUp(t *runner.Trial, name string, keys int) error {
	learner, err := harness.NewServer(harness.Options{Kind: t.Server.Kind, Dir: t.Server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(learner.Dir) }()
	defer learner.Close()
	if err := addLearner(t, learner, scaleQuotaFlag); err != nil {
		return err
	}
	// playSnapshot says why there are puts.
	puts, err := runner.PutProbe(t, runner.Pace{Clients: 1, PerSecond: 10}, "probe/", runner.ProbeValueBytes)
	if err != nil {
		return err
	}
	defer puts.Stop(t)
	defer t.Profile(name)()
	if err := learner.Launch(); err != nil {
		return err
	}
	return measureStep(t, name, learner, func() error {
		return errors.Join(runner.AwaitReady(t.Ctx, learner), checkJoin(t, learner, keys))
	})
}

// measureStep records the duration of work and a server's peak memory during it.
func measureStep(t *runner.Trial, name string, s *harness.Server, work func() error) error {
	memory := meter.WatchMemory(s.Pid())
	defer memory.Stop()
	begin := time.Now()
	err := work()
	t.Set(name+" seconds", time.Since(begin).Seconds())
	if err != nil {
		return err
	}
	peak, err := memory.Peak()
	t.SetMemory(name+" anonymous", peak)
	return err
}

// awaitPurge waits until the server's data directory holds at most that many bytes.
func awaitPurge(t *runner.Trial, bytes float64) error {
	for deadline := time.Now().Add(purgeLimit); time.Now().Before(deadline); {
		var used float64
		// The server may delete a file during the walk.
		_ = filepath.Walk(t.Server.Dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				used += float64(info.Size())
			}
			return nil
		})
		if used <= bytes {
			return nil
		}
		if err := t.Sleep(time.Second); err != nil {
			return err
		}
	}
	return fmt.Errorf("the data directory still exceeds %.1f GB after %v", bytes/meter.Gigabyte, purgeLimit)
}
