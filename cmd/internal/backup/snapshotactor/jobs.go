package snapshotactor

import (
	"context"
	"fmt"
	"io"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/snapshotfile"
)

func listJob(cfg *Config) actors.Job[message] {
	return actors.Job[message]{Name: "list backups", Run: func(ctx context.Context) message {
		s, err := openSeries(ctx, cfg)
		return listed{s, err}
	}}
}

func inspectJob(cfg *Config) actors.Job[message] {
	return actors.Job[message]{Name: "check snapshot", StuckAfter: StallTimeout, Run: func(ctx context.Context) message {
		snapshot, err := cfg.Source.Snapshot(ctx)
		if err != nil {
			return inspected{err: err}
		}
		if err := cfg.Disks.CheckSpace(cfg.Dir, snapshot.Size()); err != nil {
			_ = snapshot.Close()
			return inspected{err: fmt.Errorf("%w; move --backup-dir to another disk, or make space on this one", err)}
		}
		info, err := snapshot.Inspect()
		if err != nil {
			_ = snapshot.Close()
			return inspected{err: err}
		}
		return inspected{snapshot: snapshot, revision: info.Revision}
	}}
}

// writeJob returns the job that writes the snapshot as the next backup file, deletes the oldest backups, and closes the
// snapshot.
func writeJob(cfg *Config, s *series, taken time.Time, from inspected, moved func(context.Context),
) actors.Job[message] {
	return actors.Job[message]{Name: "write backup", Run: func(ctx context.Context) message {
		snapshot, progress := from.snapshot, func(_, _ int64) { moved(ctx) }
		defer snapshot.Close()
		// Also close the snapshot as soon as the job is cancelled. That frees its space on the member's disk, even if a write
		// to the backup disk never returns.
		defer context.AfterFunc(ctx, func() { _ = snapshot.Close() })()
		m := written{path: s.nextPath(taken, from.revision), revision: from.revision, bytes: snapshot.Size()}
		m.err = snapshotfile.Write(ctx, m.path, func(w io.Writer) error {
			sum, err := snapshotfile.Copy(ctx, w, snapshot, m.bytes, progress)
			if err == nil {
				_, err = w.Write(sum)
			}
			return err
		}, func(temporary string) error { return snapshotfile.VerifyChecksum(ctx, temporary, progress) })
		if m.err == nil {
			// If this fails, the file is merely not pruned after a rename.
			_ = s.names.note(ctx, s.member, s.newest().number+1)
		}
		if m.err == nil && cfg.Keep > 0 {
			s.prune(&cfg.Log, cfg.Keep-1, from.revision)
		}
		return m
	}}
}
