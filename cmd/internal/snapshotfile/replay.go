package snapshotfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/authactor"
	"troupe/cmd/internal/version"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// leaseTTLMin is the least TTL in seconds that a member with the default election timeout grants.
const leaseTTLMin = 2

// confirmedLog lets the store commit at once: a failed restore is discarded as a whole.
type confirmedLog struct{}

func (confirmedLog) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

// replay applies entries to the database at path with a member's own state machine.
func replay(ctx context.Context, path string, entries []*raftpb.Entry) (err error) {
	file, err := storeactor.OpenBoltFile(path, storeactor.BoltOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	restored, err := storeactor.Restore(file, 1)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	system := actors.NewSystem(actors.Config{
		Name: "restore", Log: zerolog.Nop(),
		Fatal: func(actor string, reason any, _ []byte) { fail(fmt.Errorf("%s: %v", actor, reason)) },
	})
	store, err := storeactor.Spawn(system, storeactor.Config{
		File: file, Restored: restored, Log: confirmedLog{}, LoadAuth: authactor.LoadPolicy,
		LeaseTTLMin: leaseTTLMin, QuotaBytes: -1, Logger: zerolog.Nop(),
	})
	if err != nil {
		restored.View.Release()
		return err
	}
	err = raftactor.ReplayForRestore(entries, restored.Membership, version.Compatible, func(b *proto.Batch) error {
		return applyBatch(ctx, store, b)
	})
	stopErr := store.Stop(ctx)
	return cmp.Or(context.Cause(ctx), err, stopErr)
}

// applyBatch waits until the store has published b. On a full disk the store would wait for space, so it gives up.
func applyBatch(ctx context.Context, store *storeactor.Client, b *proto.Batch) error {
	last, _ := b.Last()
	if err := store.Apply(b); err != nil {
		return err
	}
	for !store.FileStatus().Full() {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		err := store.WaitApplied(attempt, last)
		cancel()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return storeactor.ErrDiskFull
}
