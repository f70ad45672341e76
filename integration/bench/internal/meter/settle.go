package meter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A trial leaves gigabytes of freed memory and deleted files behind. The kernel and the disk go on reclaiming them,
// which would show in the latencies of the next trial.
const (
	// calmSeconds in a row must each have at most calmLoad busy processors, and no sync slower than calmSync.
	calmSeconds = 3
	calmLoad    = 0.15
	calmSync    = 20 * time.Millisecond
	settleLimit = time.Minute
)

// settle waits until the machine and the disk under dir are idle. If they do not get there, it says so and goes on.
func settle(ctx context.Context, dir string) error {
	debug.FreeOSMemory()
	syscall.Sync()
	probe, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return err
	}
	defer func() { _ = errors.Join(probe.Close(), os.Remove(probe.Name())) }()
	begin := time.Now()
	for calm := 0; calm < calmSeconds && ctx.Err() == nil; {
		load, slowest, err := watchSecond(probe)
		if err != nil {
			return err
		}
		if calm++; load > calmLoad || slowest > calmSync {
			calm = 0
		}
		if time.Since(begin) > settleLimit {
			fmt.Fprintf(os.Stderr, "    the machine is not idle: %.2f busy processors, a sync took %v\n", load, slowest)
			break
		}
	}
	return context.Cause(ctx)
}

// watchSecond returns how many processors were busy during about a second, and the slowest of ten small synced writes.
func watchSecond(probe *os.File) (load float64, slowest time.Duration, err error) {
	before, err := busyTime()
	if err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	for range 10 {
		wrote := time.Now()
		if _, err := probe.Write(make([]byte, 4096)); err != nil {
			return 0, 0, err
		}
		if err := probe.Sync(); err != nil {
			return 0, 0, err
		}
		slowest = max(slowest, time.Since(wrote))
		time.Sleep(100 * time.Millisecond)
	}
	after, err := busyTime()
	return float64(after-before) / float64(time.Since(begin)), slowest, err
}

// busyTime sums the time that all processors have not been idle, which includes waiting for the disk.
func busyTime() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	const idleField, lastField = 4, 8 // the guest times that follow are part of the user times
	var ticks int64
	for i, field := range strings.Fields(string(text))[:lastField+1] {
		if i == 0 || i == idleField {
			continue
		}
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/stat: %w", err)
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick, nil
}

// ScratchDir creates a directory for servers' data. With settles, it then waits until the machine is idle.
func ScratchDir(ctx context.Context, settles bool) (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp("", "troupe-bench-")
	if err == nil && settles {
		if err := settle(ctx, dir); err != nil {
			return "", nil, errors.Join(err, os.RemoveAll(dir))
		}
	}
	return dir, func() { _ = os.RemoveAll(dir) }, err
}
