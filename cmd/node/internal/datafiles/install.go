package datafiles

import (
	"fmt"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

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
		return err
	})
	if err != nil {
		return err
	}
	seams.Log.Info().Uint64("snapshot-index", uint64(index)).Msg("finished the interrupted install of a snapshot")
	if err := f.openDatabase(cfg, seams); err != nil {
		return err
	}
	return f.checkWAL(cfg, seams, f.Recovered)
}
