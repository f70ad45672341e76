package node

import (
	"context"
	"errors"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor"
	"troupe/storeactor"
)

// database adapts the store to the interface raftactor.Database.
type database struct {
	store   *storeactor.Client
	inspect func(path string) (storeactor.SnapshotInfo, error)
}

func (d database) Export(ctx context.Context) (raftactor.DatabaseState, io.ReadCloser, int64, error) {
	s, err := d.store.PeerSnapshot(ctx)
	if err != nil {
		return raftactor.DatabaseState{}, nil, 0, err
	}
	return databaseState(s.Info), s, s.Size, nil
}

func (d database) Inspect(path string) (raftactor.DatabaseState, error) {
	info, err := d.inspect(path)
	return databaseState(info), err
}

func databaseState(info storeactor.SnapshotInfo) raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: info.Index, Term: info.Term, Membership: info.Membership}
}

// snapshots wraps raft's receiver of snapshots. It stops the member if the leader sends a snapshot that the member can
// never install, because etcd 3.5 or older keeps a part of the data only in its v2 store. Otherwise the leader would
// send the snapshot again and again.
type snapshots struct {
	*raftactor.Snapshots
	t *Troupe
}

func (s snapshots) Receive(ctx context.Context, m *raftpb.Message, database io.Reader) error {
	err := s.Snapshots.Receive(ctx, m, database)
	if errors.Is(err, raftactor.ErrOldEtcd) {
		s.t.Member.Fail(err)
	}
	return err
}
