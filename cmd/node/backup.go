package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

func (t *Troupe) spawnBackups(disk raftactor.Disk) (err error) {
	b := t.cfg.Backup
	if b.Dir == "" {
		return nil
	}
	t.backups, err = snapshotactor.Spawn(t.System, snapshotactor.Config{
		Dir: b.Dir, Interval: b.Interval, Keep: b.Keep, Name: t.cfg.Name, Source: backupSource{localMember{t}},
		SeriesFile: filepath.Join(config.DataDir(&t.cfg), "member", "backup-series"), Log: t.log, Metrics: t.Registry,
		Disks: t.memberDisks(disk),
	})
	return err
}

func (t *Troupe) memberDisks(disk raftactor.Disk) snapshotfile.MemberDisks {
	return snapshotfile.MemberDisks{Dirs: []string{config.DataDir(&t.cfg), config.WalDirOf(&t.cfg)},
		FreeBytes: disk.FreeBytes}
}

// backupSource implements snapshotactor.Source.
type backupSource struct{ localMember }

func (s backupSource) Snapshot(ctx context.Context) (snapshotactor.Snapshot, error) {
	if err := s.Linearize(ctx); err != nil {
		return nil, fmt.Errorf("this member is behind, or no quorum has confirmed that it is up to date: %w", err)
	}
	for _, alarm := range s.t.Store.State().Alarms {
		if alarm.Type == pb.AlarmType_CORRUPT {
			return nil, errors.New("the CORRUPT alarm is raised")
		}
	}
	snapshot, err := s.t.Store.StreamSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snapshot, nil
}
