package datafiles

import (
	"cmp"
	"fmt"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// abandonDatabase takes a database that has failed with cause for an empty one, if finishInstall can replace it.
// Otherwise it returns cause. The file is not kept: the snapshot is a later state of the same history, and the disk of
// a member whose WAL could not be purged may be nearly full.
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

// finishInstall replaces a database that is older than the start of the WAL with the leader's snapshot that was being
// installed when the process ended. The WAL's lock keeps other processes out while the database is closed.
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
