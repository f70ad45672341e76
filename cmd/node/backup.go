package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/node/internal/backup"
)

// BackupConfig holds the --backup-* flags.
type BackupConfig struct {
	// Dir receives scheduled backups; empty turns them off.
	Dir      string
	Interval time.Duration
	// Keep is how many backups to keep; 0 keeps all.
	Keep int
}

func defaultBackup() BackupConfig { return BackupConfig{Interval: time.Hour, Keep: 24} }

func (c *Config) validateBackup() error {
	switch b := c.Backup; {
	case b == defaultBackup() || b == BackupConfig{}:
		return nil
	case b.Dir == "":
		return errors.New("--backup-interval and --backup-keep need --backup-dir")
	case b.Interval < time.Second:
		return fmt.Errorf("--backup-interval must be at least 1s (set to %v)", b.Interval)
	case b.Keep < 0:
		return fmt.Errorf("--backup-keep must not be negative (set to %d)", b.Keep)
	case isInside(b.Dir, c.dataDir()) || isInside(b.Dir, walDirOf(c)):
		return fmt.Errorf("--backup-dir=%s must be outside the data and WAL directories, which a recovery replaces", b.Dir)
	}
	return nil
}

// isInside compares the paths as text, because the backup disk may not respond.
func isInside(path, dir string) bool {
	path, pathErr := filepath.Abs(path)
	dir, dirErr := filepath.Abs(dir)
	relative, err := filepath.Rel(dir, path)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(relative)
}

// scheduleBackups publishes the age of the newest backup. New ones are taken from the call of begin until ctx ends.
func (t *Troupe) scheduleBackups(ctx context.Context) (begin func()) {
	ready := make(chan struct{})
	if b := t.cfg.Backup; b.Dir != "" {
		go backup.New(backup.Config{
			Dir: b.Dir, Interval: b.Interval, Keep: b.Keep, Name: t.cfg.Name, Source: backupSource{t}, Log: t.log,
			SeriesFile: filepath.Join(t.cfg.dataDir(), "member", "backup-series"),
		}, t.Registry).Run(ctx, ready)
	}
	return func() { close(ready) }
}

// backupSource implements backup.Source.
type backupSource struct{ t *Troupe }

func (s backupSource) Snapshot(ctx context.Context) (backup.Snapshot, error) {
	if err := localMember(s).Linearize(ctx); err != nil {
		return nil, fmt.Errorf("no quorum has confirmed that this member is up to date: %w", err)
	}
	for _, alarm := range s.t.Store.State().Alarms {
		if alarm.Type == pb.AlarmType_CORRUPT {
			return nil, errors.New("the CORRUPT alarm is raised")
		}
	}
	snapshot, err := s.t.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snapshot, nil
}

func (s backupSource) DiskFull() bool {
	return s.t.diskFull()
}
