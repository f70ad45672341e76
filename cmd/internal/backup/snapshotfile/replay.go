package snapshotfile

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/buildinfo"
	"troupe/proto"
	"troupe/raftactor"
)

// leaseTTLMin is the minimum lease TTL, in seconds, that a member with the default election timeout grants.
const leaseTTLMin = 2

// ApplyWAL applies entries to the database at path, without syncing it.
func ApplyWAL(ctx context.Context, path string, entries []*raftpb.Entry) (err error) {
	store, err := replay.OpenStore(path, replay.StoreOptions{LeaseTTLMin: leaseTTLMin})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	err = raftactor.ReplayForRestore(entries, store.State().Membership, buildinfo.Compatible, func(b *proto.Batch) error {
		_, err := store.Apply(ctx, b)
		return err
	})
	if err != nil {
		return err
	}
	return store.Stop()
}
