package node

import (
	"context"
	"errors"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor"
	"troupe/storeactor"
)

// database is the store as raftactor.Database.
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

// snapshots stops the member at a snapshot that it can never install, or the leader would send it again and again.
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
