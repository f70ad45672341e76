package backend

import (
	"errors"
	"fmt"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/mvcc"
)

// errSuperseded ends the defragmentation of a database that is about to be replaced. No caller sees it.
var errSuperseded = errors.New("storeactor: the database is being replaced by a snapshot")

// install replaces the database with the received snapshot in b.installing, if there is one. A running defragmentation
// has to end first, or it would rename a copy of the old database over the new one. In that case install only cancels
// the defragmentation. Hashes and backups that already have a read transaction finish on the old database.
func (b *backend) install() {
	m := b.installing
	if m == nil || b.stopping {
		return
	}
	if b.defrag.busy() {
		b.self.Cancel(jobDefragment, errSuperseded)
		return
	}
	b.installing = nil
	started := b.self.Now()
	b.dropOldWork()
	restored, err := b.switchDatabase(m)
	if errors.Is(err, dbfile.ErrClosed) || errors.Is(err, dbfile.ErrViewCutOff) {
		return // a shutdown timed out and closed the database; the next start finds the snapshot under either name
	}
	mustWrite("install snapshot "+m.Path, err)
	mvcc.WarnOfUnsoundKeys(b.cfg.Logger, restored.Keys)
	b.cfg.Logger.Info().Uint64("snapshot-index", uint64(m.Index)).Int64("revision",
		int64(mvcc.RestoredRevision(restored))).
		Int64("current-db-size-bytes", restored.Sizes.Total).Str("took", b.self.Now().Sub(started).String()).
		Msg("restored mvcc store")
	SayReady(b.cfg.Logger, m.Membership, b.filed.storageVersion)
	report := &Installed{Restored: restored, ConfState: b.filed.confState}
	if !(StoreRef{m.Store}).tell(report) {
		report.Abort(actors.ErrStopped)
	}
}

// dropOldWork forgets everything that was meant for the old database. The snapshot includes the dropped writes.
func (b *backend) dropOldWork() {
	// Keep asking, because the WAL will still respond to an outstanding request to confirm a commit index.
	b.core = checkpointer{limits: b.core.limits, asking: b.core.asking}
	b.disk.drop()
	b.compactions.drop()
	b.hashes.drop()
	b.snapshots.detach()
}

// switchDatabase replaces the database with the snapshot, and reads the new database as a start does.
func (b *backend) switchDatabase(m *InstallRequest) (*mvcc.Restored, error) {
	check := func(received dbfile.File) error { return checkConsistentIndex(received, m.Index) }
	if err := b.cfg.File.(dbfile.Installer).Install(m.Path, check); err != nil {
		return nil, err
	}
	r, err := mvcc.Restore(b.cfg.File, 0) // the store sets the cache's limit later
	if err != nil {
		return nil, err
	}
	r.Term, r.Membership = m.Term, m.Membership
	b.cfg.Index = r.Index
	b.core.position = checkpointPosition{index: r.Index, term: r.Term, revision: mvcc.RestoredRevision(r),
		membership: r.Membership}
	if err := b.readStart(r.View); err != nil {
		r.View.Release()
		return nil, err
	}
	actors.Must(r.View.Retain(), "the handle of the installed snapshot is gone")
	b.setView(r.View)
	b.filed = b.core.position
	b.disk.foundSpace()
	b.tellStatus(FileStatus{})
	return r, nil
}

func checkConsistentIndex(file dbfile.File, index proto.Index) error {
	view, err := file.View()
	if err != nil {
		return err
	}
	defer view.Release()
	info, err := dbread.ReadSnapshotInfo(view)
	if err == nil && info.Index != index {
		return fmt.Errorf("the database is at index %d, the snapshot at index %d", info.Index, index)
	}
	return err
}
