package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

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
	gigabyte             = 1e9
	// scaleDiskPerKey covers three copies: the database, the sender's snapshot file and the new member's database.
	scaleDiskPerKey = 3 * 10_400
	// walAllowance is how much a data directory may hold besides the database when a step starts.
	walAllowance = 1.5 * gigabyte
	// diskReserve is the free space below which the run is aborted.
	diskReserve = gigabyte
	// purgeLimit covers several of the 30 s intervals at which old WAL segments are deleted.
	purgeLimit     = 2 * time.Minute
	sampleInterval = 20 * time.Millisecond
)

// scaleSteps run in this order. Each records its figures under the given name.
var scaleSteps = []struct {
	name string
	run  func(t *trial, name string, keys int) error
}{{"restart", scaleRestart}, {"defragmentation", scaleDefragment}, {"catch-up", scaleCatchUp}}

func scaleScenario() scenario {
	s := scenario{
		letter: scaleName, title: "restart, defragmentation and catch-up of a new member at 0.8 GB and 8 GB",
		limit: scaleLimit, play: playScale,
		args: func(string) ([]string, error) { return []string{scaleQuotaFlag}, nil },
		figures: []figure{
			{key: smallSize, title: "small database, MB", better: neither},
			{key: largeSize, title: "large database, MB", better: neither},
		},
	}
	for _, step := range scaleSteps {
		for _, size := range []string{smallSize, largeSize} {
			name := step.name + " at " + size
			s.figures = append(s.figures,
				figure{key: name, title: name + ", s per GB", digits: 2},
				figure{key: name + " rss", title: name + ", peak RSS, MiB"},
				figure{key: name + " anonymous", title: name + ", peak anonymous MiB"},
			)
		}
		s.figures = append(s.figures, factorFigure(step.name, step.name+" per GB, 8 GB relative to 0.8 GB", scaleTarget))
	}
	return s
}

func playScale(t *trial) error {
	keys, dir := t.count(scaleKeys, 1000), filepath.Dir(t.server.Dir)
	if err := requireSpace(dir, float64(keys)*scaleDiskPerKey+walAllowance+diskReserve); err != nil {
		return err
	}
	defer t.guardSpace()()
	if err := playSize(t, smallSize, keys/10); err != nil {
		return errors.Join(context.Cause(t.ctx), err)
	}
	if err := stopServer(t, syscall.SIGKILL); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(t.server.Dir), t.server.Run()); err != nil {
		return err
	}
	if err := playSize(t, largeSize, keys); err != nil {
		return errors.Join(context.Cause(t.ctx), err)
	}
	for _, step := range scaleSteps {
		t.set(step.name+factorSuffix, t.values[step.name+" at "+largeSize]/t.values[step.name+" at "+smallSize])
	}
	return nil
}

// guardSpace aborts the trial when less than diskReserve is free, until the returned function is called.
func (t *trial) guardSpace() (stop func()) {
	ctx, abort := context.WithCancelCause(t.ctx)
	t.ctx = ctx
	end := repeat(func() {
		if err := requireSpace(filepath.Dir(t.server.Dir), diskReserve); err != nil {
			abort(err)
		}
	})
	return func() {
		end()
		abort(nil)
	}
}

// playSize loads an empty server and runs every step on it.
func playSize(t *trial, size string, keys int) error {
	begin := time.Now()
	if err := loadBulk(t, keys); err != nil {
		return err
	}
	if err := loadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return err
	}
	t.note("%s: %d keys loaded in %.0f s", size, keys, time.Since(begin).Seconds())
	for _, step := range scaleSteps {
		if err := errors.Join(t.rest(settleTime), t.setSize(size)); err != nil {
			return err
		}
		bytes, name := t.values[size]*megabyte, step.name+" at "+size
		if err := awaitPurge(t, bytes+walAllowance); err != nil {
			return err
		}
		if err := step.run(t, name, keys); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		seconds := t.values[name+" seconds"]
		t.set(name, seconds*gigabyte/bytes)
		t.note("%s: %.0f MB in %.2f s, %.2f s per GB, peak RSS %.0f MiB, anonymous %.0f MiB",
			name, t.values[size], seconds, t.values[name], t.values[name+" rss"], t.values[name+" anonymous"])
	}
	return nil
}

func scaleRestart(t *trial, name string, keys int) error {
	if err := stopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	if err := t.server.Launch(); err != nil {
		return err
	}
	return measureStep(t, name, t.server, func() error {
		return errors.Join(awaitReady(t.ctx, t.server), countKeys(t, bulkPrefix, bulkEnd, keys))
	})
}

func scaleDefragment(t *trial, name string, keys int) error {
	defer t.profile(name)()
	return errors.Join(measureStep(t, name, t.server, t.defragment), countKeys(t, bulkPrefix, bulkEnd, keys))
}

func scaleCatchUp(t *trial, name string, keys int) error {
	learner, err := harness.NewServer(harness.Options{Kind: t.server.Kind, Dir: t.server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(learner.Dir) }()
	defer learner.Close()
	if err := addLearner(t, learner, scaleQuotaFlag); err != nil {
		return err
	}
	puts, err := putProbe(t, pace{clients: 1, perSecond: 10}, "probe/", probeValueBytes) // see playSnapshot
	if err != nil {
		return err
	}
	defer puts.stop(t)
	defer t.profile(name)()
	if err := learner.Launch(); err != nil {
		return err
	}
	return measureStep(t, name, learner, func() error {
		return errors.Join(awaitReady(t.ctx, learner), checkJoin(t, learner, keys))
	})
}

// measureStep records the duration of work and a server's peak memory during it.
func measureStep(t *trial, name string, s *harness.Server, work func() error) error {
	resetPeak(s.Pid())
	var anonymous float64
	stop := repeat(func() { // the kernel keeps no high-water mark of anonymous memory
		if now, err := anonymousMemory(s.Pid()); err == nil {
			anonymous = max(anonymous, now)
		}
	})
	begin := time.Now()
	err := work()
	t.set(name+" seconds", time.Since(begin).Seconds())
	stop()
	if err != nil {
		return err
	}
	peak, err := peakMemory(s.Pid())
	t.set(name+" rss", peak)
	t.set(name+" anonymous", anonymous)
	return err
}

// repeat calls sample in the background every sampleInterval, and once more when it is stopped.
func repeat(sample func()) (stop func()) {
	done := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(sampleInterval):
				sample()
			}
		}
	})
	return func() {
		close(done)
		group.Wait()
		sample()
	}
}

func stopServer(t *trial, signal syscall.Signal) error {
	t.server.Signal(signal)
	select {
	case <-t.server.Exited():
		return nil
	case <-t.ctx.Done():
		return fmt.Errorf("stop the server: %w", context.Cause(t.ctx))
	}
}

func requireSpace(dir string, bytes float64) error {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	if free := float64(stat.Bavail) * float64(stat.Bsize); free < bytes {
		return fmt.Errorf("%s has %.1f GB free and needs %.1f GB; set TMPDIR or lower -scale",
			dir, free/gigabyte, bytes/gigabyte)
	}
	return nil
}

// awaitPurge waits until the server's data directory holds at most that many bytes.
func awaitPurge(t *trial, bytes float64) error {
	for deadline := time.Now().Add(purgeLimit); time.Now().Before(deadline); {
		var used float64
		// The server may delete a file during the walk.
		_ = filepath.Walk(t.server.Dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				used += float64(info.Size())
			}
			return nil
		})
		if used <= bytes {
			return nil
		}
		if err := t.rest(time.Second); err != nil {
			return err
		}
	}
	return fmt.Errorf("the data directory still exceeds %.1f GB after %v", bytes/gigabyte, purgeLimit)
}
