package node

import (
	"context"
	"fmt"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/archive"
	"troupe/cmd/node/internal/archiver"
	"troupe/cmd/node/internal/backup"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// copyMarginBytes is the space that the copy of the database for a base must leave free: two WAL segments.
const copyMarginBytes = 128 << 20

func (t *Troupe) spawnArchive(f *datafiles.Files, seams Seams) error {
	c := &t.cfg
	if c.Archive.URL == "" {
		return nil
	}
	store, err := config.OpenArchive(c)
	if err != nil {
		return err
	}
	recipients, err := archive.ParseRecipients(c.Archive.EncryptTo)
	if err != nil {
		return err
	}
	t.archive, err = archiver.Spawn(t.System, archiver.Config{Store: store, Recipients: recipients,
		FlushInterval: c.Archive.FlushInterval, BaseInterval: c.Archive.BaseInterval, Retention: c.Archive.Retention,
		Cluster: t.Meta.Cluster, Member: t.Meta.Member, LeaseTTLMin: config.LeaseTTLMin(c),
		ChainsFile: filepath.Join(config.DataDir(c), "member", "backup-chains"),
		Source:     archiveSource{backupSource{t}, t.Raft.Tail(f.Log), seams.Disk}, Log: t.log, Metrics: t.Registry})
	return err
}

// archiveWhenReady saves the first flush the wait for its interval.
func (t *Troupe) archiveWhenReady(ctx context.Context) {
	select {
	case <-t.Serving.WhenReady():
		t.archive.Flush()
	case <-ctx.Done():
	}
}

// archiveSource implements archiver.Source.
type archiveSource struct {
	backupSource
	tail *raftactor.Tail
	disk raftactor.Disk
}

func (s archiveSource) Snapshot(ctx context.Context) (backup.Snapshot, error) {
	needed, free := s.DatabaseBytes()+copyMarginBytes, disk.FreeBytes(s.disk, config.DataDir(&s.t.cfg))
	if free < needed {
		return nil, fmt.Errorf("a copy of the database needs %d bytes in the data directory, and %d are free", needed, free)
	}
	return s.backupSource.Snapshot(ctx)
}

func (s archiveSource) Ready() bool {
	select {
	case <-s.t.Serving.WhenReady():
		return true
	default:
		return false
	}
}

func (s archiveSource) Position() (proto.Index, proto.Revision) {
	state := s.t.Store.State()
	return state.Applied, state.Revision
}

func (s archiveSource) DatabaseBytes() int64 { return s.t.Store.Sizes().Total }

func (s archiveSource) Linearize(ctx context.Context) error { return localMember{s.t}.Linearize(ctx) }

func (s archiveSource) Propose(ctx context.Context) error { return s.t.publish(ctx) }

func (s archiveSource) Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	return s.tail.Read(ctx, after, through)
}

func (s archiveSource) Retain(after proto.Index) {
	_ = s.tail.Retain(after, config.WALCatchUpBytes(&s.t.cfg), s.DatabaseBytes()) // repeated in every flush interval
}
