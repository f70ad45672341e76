package node

import (
	"context"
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
