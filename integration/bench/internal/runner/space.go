package runner

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"

	"troupe/integration/bench/internal/meter"
)

const (
	// DiskReserve is the free space below which the run is aborted.
	DiskReserve = meter.Gigabyte
	// LargeQuotaFlag is far above any database here: the free disk is the limit.
	LargeQuotaFlag = "--quota-backend-bytes=100000000000"
)

// RequireSpace fails unless that many bytes are free under dir.
func RequireSpace(dir string, bytes float64) error {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	if free := float64(stat.Bavail) * float64(stat.Bsize); free < bytes {
		return fmt.Errorf("%s has %.1f GB free and needs %.1f GB; set TMPDIR or lower -scale",
			dir, free/meter.Gigabyte, bytes/meter.Gigabyte)
	}
	return nil
}

// GuardSpace aborts the trial when less than DiskReserve is free, until the returned function is called.
func (t *Trial) GuardSpace() (stop func()) {
	ctx, abort := context.WithCancelCause(t.Ctx)
	t.Ctx = ctx
	end := meter.Repeat(func() {
		if err := RequireSpace(filepath.Dir(t.Server.Dir), DiskReserve); err != nil {
			abort(err)
		}
	})
	return func() {
		end()
		abort(nil)
	}
}
