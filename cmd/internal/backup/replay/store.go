package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/authactor"
	"troupe/proto"
	"troupe/storeactor"
)

const (
	// fullDiskPoll is how often Store.wait checks for a full disk. Without the check it would hang, because the store
	// waits until there is space again.
	fullDiskPoll = 100 * time.Millisecond
	// unwrittenBytes is how much data may wait for the backend to write it before the store pauses. Commits do not wait
	// for a sync here, so a higher limit would only use more memory.
	unwrittenBytes = 16 << 20
	// A replay has no clients that wait for the disk, so compactions delete in large batches and hardly pause.
	compactionBatch = 10_000
	compactionPause = time.Microsecond
)

var (
	errHalted  = errors.New("the entry passes the target revision")
	errCrashed = errors.New("the state machine has stopped")
)

// StoreOptions configures OpenStore.
type StoreOptions struct {
	// LeaseTTLMin is the minimum lease TTL, in seconds, that the cluster granted.
	LeaseTTLMin int64
	// revisionMax is storeactor.Config.RevisionMax.
	revisionMax proto.Revision
	// openFile is Replayer.OpenFile.
	openFile func(path string) (storeactor.File, error)
}

// Store runs a member's state machine offline, on a database that no other process uses. It never syncs the database.
// It is not safe for concurrent use.
type Store struct {
	client  *storeactor.Client
	file    storeactor.File
	poll    *time.Ticker
	alive   context.Context // ends when an actor has panicked
	applied chan struct{}
	halted  chan struct{}
	// events holds the events of the current batch. Only the store actor may access it from the start of Apply until
	// applied is signalled.
	events []proto.Event
	stop   func() error

	backendCrashed atomic.Bool
}

// confirmedLog stands in for the WAL, and confirms every commit at once. That is safe, because the database of a failed
// replay is discarded as a whole.
type confirmedLog struct{}

func (confirmedLog) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

// OpenStore checks the pages of the database at path, and loads its index. If the database does not exist, OpenStore
// creates it.
func OpenStore(path string, o StoreOptions) (*Store, error) {
	if o.openFile == nil {
		o.openFile = openUnsynced
	}
	file, err := o.openFile(path)
	if err != nil {
		return nil, err
	}
	restored, err := storeactor.Restore(file, 1)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	alive, fail := context.WithCancelCause(context.Background())
	s := &Store{file: file, alive: alive, applied: make(chan struct{}, 1), halted: make(chan struct{})}
	system := actors.NewSystem(actors.Config{
		Name: "restore", Log: zerolog.Nop(),
		Fatal: func(actor string, reason any, _ []byte) {
			if actor == "backend" {
				s.backendCrashed.Store(true)
			}
			fail(fmt.Errorf("%w: %s: %v", errCrashed, actor, reason))
		},
	})
	s.client, err = storeactor.Spawn(system, storeactor.Config{
		File: file, Restored: restored, Log: confirmedLog{}, LoadAuth: authactor.LoadPolicy, Logger: zerolog.Nop(),
		LeaseTTLMin: o.LeaseTTLMin, QuotaBytes: -1, RevisionMax: o.revisionMax, UnwrittenBytes: unwrittenBytes,
		CompactionBatch: compactionBatch, CompactionPause: compactionPause,
		Notify: storeactor.Notify{
			Events:  func(b *proto.EventBatch) { s.events = b.Events },
			Applied: func(proto.Index) { s.applied <- struct{}{} }, // never blocks: only one batch is outstanding
			Halted:  sync.OnceFunc(func() { close(s.halted) }),
		},
	})
	if err != nil {
		restored.View.Release()
		return nil, errors.Join(err, file.Close())
	}
	s.poll = time.NewTicker(fullDiskPoll)
	s.stop = sync.OnceValue(func() error {
		err := s.client.Stop(context.Background())
		return cmp.Or(context.Cause(alive), err)
	})
	return s, nil
}

func openUnsynced(path string) (storeactor.File, error) {
	return storeactor.OpenBoltFile(path, storeactor.BoltOptions{NoSync: true})
}

// State returns the state after the last batch.
func (s *Store) State() *storeactor.State { return s.client.State() }

// Apply executes a non-empty batch, sends the results of its commands, and returns its events. After an error, the
// store can only be closed.
func (s *Store) Apply(ctx context.Context, b *proto.Batch) ([]proto.Event, error) {
	s.events = nil
	if err := s.client.Apply(b); err != nil {
		return nil, cmp.Or(context.Cause(s.alive), err)
	}
	if err := s.wait(ctx, s.applied); err != nil {
		return nil, err
	}
	return s.events, nil
}

// settle waits until pending compactions have deleted their records. The database's content then depends only on the
// applied entries, and not on timing.
func (s *Store) settle(ctx context.Context) error {
	if done := s.State().Compacting(); done != nil {
		return s.wait(ctx, done)
	}
	return nil
}

func (s *Store) wait(ctx context.Context, done <-chan struct{}) error {
	for !s.client.FileStatus().Full() {
		select {
		case <-done:
			return nil
		case <-s.halted:
			return errHalted
		case <-s.alive.Done():
			return context.Cause(s.alive)
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.poll.C:
		}
	}
	return storeactor.ErrDiskFull
}

// Snapshot returns a snapshot of the database as of the last batch. The caller must close the snapshot.
func (s *Store) Snapshot(ctx context.Context) (*storeactor.Snapshot, error) {
	return s.client.StreamSnapshot(ctx)
}

// Stop writes all applied entries to the database file. The store stays readable.
func (s *Store) Stop() error { return s.stop() }

// Close releases the database, which is complete only if Stop has succeeded.
func (s *Store) Close() error {
	_ = s.stop() // a caller that keeps the database has already got this error from Stop
	s.poll.Stop()
	if s.backendCrashed.Load() {
		return context.Cause(s.alive) // the backend may be inside a write transaction, so the file cannot be closed
	}
	return s.file.Close()
}
