package node

import (
	"context"
	"path/filepath"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/raftactor"
)

func (t *Troupe) openBackup(seams Seams) (err error) {
	if t.cfg.Archive.URL == "" {
		return nil
	}
	t.backup = &backuprules.Backup{Config: &t.cfg, Disk: seams.Disk, Log: t.log}
	if s := seams.Simulation; s != nil && s.Store != nil {
		t.backup.Store, t.backup.Install = s.Store, s.Install
		return nil
	}
	t.backup.Store, err = config.OpenContinuousBackup(&t.cfg)
	return err
}

func (t *Troupe) spawnBackupActor(f *datafiles.Files, seams Seams) error {
	c := &t.cfg
	if c.Archive.URL == "" {
		return nil
	}
	store := t.backup.Store
	source := continuousBackupSource{backupSource{localMember{t}}, t.Raft.Tail(f.Log)}
	if dir, local := objectstore.LocalDir(c.Archive.URL); local {
		store = backupactor.SameDisk{Store: store, Dir: dir, Member: t.memberDisks(seams.Disk)}
	}
	recipients, err := continuous.ParseRecipients(c.Archive.EncryptTo)
	if err != nil {
		return err
	}
	ownership := backuprules.Ownership{Backup: t.backup, Cluster: t.Meta.Cluster, Silence: continuous.Silence}
	if s := seams.Simulation; s != nil && s.OwnerSilence != nil {
		ownership.Silence = s.OwnerSilence
	}
	cfg := backupactor.Config{
		FlushInterval: c.Archive.FlushInterval, BaseInterval: c.Archive.BaseInterval,
		Retention: c.Archive.Retention, Cluster: t.Meta.Cluster, Member: t.Meta.Member, LeaseTTLMin: config.LeaseTTLMin(c),
		Bootstrap: f.Origin(), DefaultRetention: c.Archive.DefaultRetention,
		Store: store, Recipients: recipients, Source: source, Log: t.log, Metrics: t.Registry,
		ChainList: datafiles.ChainList(c), Ownership: ownership, RetentionChanged: t.protections.Changed,
		Server: objectstore.Server(t.backup.Store),
	}
	if cfg.Bootstrap == continuous.Restored {
		if err := t.backup.NoteRestored(); err != nil {
			t.log.Warn().Err(err).Msg("could not record for the backup that this member was restored")
		}
	}
	if t.history != nil {
		cfg.CheckTimeline = t.checkTimeline
	}
	if seams.Simulation == nil { // a simulated member has no data directory on the real disk
		cfg.OriginFile = snapshotfile.StateFile(filepath.Join(config.DataDir(c), "member", "backup-origin"))
		cfg.MemoryFile = snapshotfile.StateFile(filepath.Join(config.DataDir(c), "member", "backup-moments"))
	} else if seams.Simulation.Backup != nil {
		cfg = seams.Simulation.Backup(cfg)
	}
	t.archive, err = backupactor.Spawn(t.System, cfg)
	return err
}

// continuousBackupSource implements backupactor.Source.
type continuousBackupSource struct {
	backupSource
	*raftactor.Tail
}

func (s continuousBackupSource) Ready() bool { return s.t.hasJoined() }

func (s continuousBackupSource) Policy() backupactor.Policy {
	return s.t.settings.BackupPolicy(s.t.Membership())
}

func (s continuousBackupSource) Alone() bool {
	m := s.t.Store.State().Membership
	return m != nil && len(m.Members) == 1
}

func (s continuousBackupSource) Position() (proto.Index, proto.Revision) {
	state := s.t.Store.State()
	return state.Applied, state.Revision
}

func (s continuousBackupSource) DatabaseBytes() int64 { return s.t.Store.Sizes().Total }

func (s continuousBackupSource) Propose(ctx context.Context) error { return s.t.publish(ctx) }

func (s continuousBackupSource) Retain(after proto.Index) {
	// The error can be ignored, because backupactor calls Retain again in every flush interval.
	_ = s.Tail.Retain(after, config.WALCatchUpBytes(&s.t.cfg), s.DatabaseBytes())
}
