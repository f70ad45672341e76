package node

import (
	"context"
	"fmt"
	"io"

	"troupe/raftactor"
	"troupe/storeactor"
)

// database is the store as raftactor.Database.
type database struct{ store *storeactor.Client }

func (d database) Export(ctx context.Context) (raftactor.DatabaseState, io.ReadCloser, int64, error) {
	s, err := d.store.PeerSnapshot(ctx)
	if err != nil {
		return raftactor.DatabaseState{}, nil, 0, err
	}
	return databaseState(s.Info), s, s.Size, nil
}

func (database) Inspect(path string) (raftactor.DatabaseState, error) {
	info, err := storeactor.InspectSnapshot(path)
	return databaseState(info), err
}

func databaseState(info storeactor.SnapshotInfo) raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: info.Index, Term: info.Term, Membership: info.Membership}
}

// finishInstall replaces a database that is older than the start of the WAL with the leader's snapshot that was being
// installed when the process ended. The WAL's lock keeps other processes out while the database is closed.
func (f *files) finishInstall(cfg *Config, seams Seams) error {
	index := f.recovered.Start.Index
	if f.restored.Index >= index {
		return nil
	}
	if err := f.closeDatabase(); err != nil {
		return err
	}
	err := raftactor.FinishInstall(seams.Disk, f.snapDir, filePathOf(cfg), index, func(path string) error {
		state, err := seams.Simulation.database(database{}).Inspect(path)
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
	return f.checkWAL(cfg, seams, f.recovered)
}
