package snapshotactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/storeactor"
)

const (
	// stallTimeout must cover the check of the largest database, which reports no progress.
	stallTimeout      = 15 * time.Minute
	diskCheckInterval = 250 * time.Millisecond
)

var errDiskFull = errors.New("the member's disk is full, and writes need the space that a backup takes")

// Source is the member that is backed up.
type Source interface {
	// Snapshot returns the database with every write that the cluster has acknowledged. It fails without a quorum.
	Snapshot(ctx context.Context) (Snapshot, error)
	// DiskFull reports whether the WAL or the database is out of space.
	DiskFull() bool
}

// Snapshot is the database as of one commit. Close may be called twice, and during ReadAt.
type Snapshot interface {
	io.ReaderAt
	io.Closer
	Size() int64
	Inspect() (storeactor.DatabaseInfo, error)
}

// Watch runs a job that copies the source, and cancels it if it stalls or the member's disk is full. failed is called
// as soon as that is noticed, but Watch returns only once the job does, so that blocked goroutines cannot pile up.
func Watch(ctx context.Context, source Source, failed func(error),
	job func(context.Context, snapshotfile.Progress) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no progress for %v", stallTimeout)) })
	defer stalled.Stop()
	done := make(chan error, 1)
	go func() { done <- job(ctx, func(_, _ int64) { stalled.Reset(stallTimeout) }) }()
	for check := time.Tick(diskCheckInterval); ; {
		select {
		case <-check:
			if source.DiskFull() {
				cancel(errDiskFull)
			}
		case <-ctx.Done():
			if failed(context.Cause(ctx)); <-done == nil {
				return nil
			}
			return context.Cause(ctx)
		case err := <-done:
			if err != nil {
				failed(err)
			}
			return err
		}
	}
}

// attempt takes one backup and reports whether it succeeded.
func (s *Scheduler) attempt(running context.Context) bool {
	return Watch(running, s.cfg.Source, func(err error) { s.recordFailure(running, err) }, s.take) == nil
}

func (s *Scheduler) recordFailure(running context.Context, err error) {
	if running.Err() != nil {
		return
	}
	s.failing.Set(1)
	s.failures.Inc()
	s.cfg.Log.Warn().Err(err).Str("backup-dir", s.cfg.Dir).Msg("scheduled backup failed; the existing backups are kept")
}

func (s *Scheduler) take(ctx context.Context, progress snapshotfile.Progress) error {
	series, err := openSeries(ctx, &s.cfg)
	if err != nil {
		return err
	}
	if s.cfg.Source.DiskFull() {
		return errDiskFull
	}
	began := time.Now()
	snapshot, err := s.cfg.Source.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	info, err := snapshot.Inspect()
	if err != nil {
		return err
	}
	// This frees the space on the member's disk even if a write to the backup disk never returns.
	defer context.AfterFunc(ctx, func() { snapshot.Close() })()
	path := series.nextPath(began, info.Revision)
	err = snapshotfile.Write(ctx, path, func(w io.Writer) error {
		sum, err := snapshotfile.Copy(ctx, w, snapshot, snapshot.Size(), progress)
		if err == nil {
			_, err = w.Write(sum)
		}
		return err
	}, func(temporary string) error { return snapshotfile.VerifyChecksum(ctx, temporary, progress) })
	if err != nil {
		return err
	}
	s.newest.Store(&began)
	s.failing.Set(0)
	if s.cfg.Keep > 0 {
		if err := series.prune(s.cfg.Keep-1, info.Revision); err != nil {
			s.cfg.Log.Warn().Err(err).Msg("failed to delete an old backup")
		}
	}
	s.cfg.Log.Info().Str("path", path).Int64("revision", int64(info.Revision)).Int64("bytes", snapshot.Size()).
		Stringer("took", time.Since(began)).Msg("saved a scheduled backup")
	return nil
}
