package datafiles

import (
	"cmp"
	"fmt"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// abandonDatabase handles a database that could not be opened because of the error cause. If a complete snapshot from
// the leader is waiting to be installed, it closes the database and treats it as empty, so that finishInstall replaces
// it. Otherwise it returns cause.
//
// No copy of the unusable file is kept. The snapshot is a later state of the same data, and the disk may be nearly
// full, because the member may have been unable to purge its WAL.
func (f *Files) abandonDatabase(cfg *config.Config, seams Seams, cause error) error {
	received, err := dirOf(cfg, seams.Disk).Replacement(cause, seams.Inspect)
	if received == "" {
		return cmp.Or(err, cause)
	}
	if err := f.closeDatabase(); err != nil {
		return err
	}
	seams.Log.Warn().Err(cause).Str("snapshot", received).
		Msg("the database is unusable, but a leader's snapshot has made it obsolete and replaces it; check the disk")
	f.Restored = &storeactor.Restored{}
	f.Restored.Membership = &proto.Membership{}
	return nil
}

// finishInstall completes the installation of a leader's snapshot that was interrupted when the previous process ended.
// That is the case if the database is older than the start of the WAL, and the snapshot then replaces the database.
// While the database is closed, the lock on the WAL keeps other processes out.
func (f *Files) finishInstall(cfg *config.Config, seams Seams) error {
	index := f.Recovered.Start.Index
	if f.Restored.Index >= index {
		return nil
	}
	if err := f.closeDatabase(); err != nil {
		return err
	}
	err := raftactor.FinishInstall(seams.Disk, f.SnapDir, config.FilePathOf(cfg), index, func(path string) error {
		state, err := seams.Inspect(path)
		if err == nil && state.Index < index {
			err = fmt.Errorf("%s holds index %d", path, state.Index)
		}
		if err == nil && seams.Evidence != "" && seams.DropFinding != nil {
			err = seams.DropFinding()
		}
		return err
	})
	if err != nil {
		return err
	}
	seams.Log.Info().Uint64("snapshot-index", uint64(index)).Msg("finished the interrupted install of a snapshot")
	seams.Evidence = ""
	if err := f.openDatabase(cfg, seams); err != nil {
		return err
	}
	return f.checkWAL(cfg, seams, f.Recovered)
}
