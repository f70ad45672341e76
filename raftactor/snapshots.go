package raftactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/recovery"
	"troupe/raftactor/internal/snapdb"
	"troupe/raftactor/internal/walactor"
)

// Database gives access to the state machine's database, for the snapshots that members send each other.
type Database interface {
	// Export opens a consistent copy of the database. The copy includes at least everything that is published now.
	Export(ctx context.Context) (state DatabaseState, content io.ReadCloser, size int64, err error)
	// Inspect checks that a received file can be installed, without changing it.
	Inspect(path string) (DatabaseState, error)
}

// Snapshots creates the snapshots that this member sends to others, and receives the snapshots that others send. The
// transport calls its methods, which block.
type Snapshots struct {
	client   *Client
	database Database
	cluster  proto.ClusterID
	dir      snapdb.Dir
	meter    *walactor.Meter
	// receiving is held while a snapshot is being received, so that only one incoming snapshot takes disk space at a time.
	receiving sync.Mutex
	// taken is the index of the last received snapshot that raft may have accepted. If the member cannot use its database
	// (see Client.LoseMachine), that snapshot is not installed, and its file stays for the next start. The file is deleted
	// once raft has accepted a later snapshot, and yet another one arrives.
	taken proto.Index
}

var (
	errNoDatabase   = errors.New("raftactor: no database is configured for snapshots")
	errSnapshotBusy = errors.New("raftactor: another snapshot is being received or installed")
)

// Snapshots returns the object through which the transport sends and receives this member's snapshots.
func (c *Client) Snapshots() *Snapshots { return &c.snapshots }

// Open returns a raft snapshot of the current state, with the content and the size of the matching database.
func (s *Snapshots) Open(ctx context.Context) (*raftpb.Snapshot, io.ReadCloser, int64, error) {
	if s.database == nil {
		return nil, nil, 0, errNoDatabase
	}
	state, content, size, err := s.database.Export(ctx)
	if err != nil {
		return nil, nil, 0, err
	}
	return membership.SnapshotOf(state), content, size, nil
}

// Receive saves the database of a MsgSnap, checks it and hands the message to raft. A snapshot that is refused here or
// ignored by raft leaves no file behind.
func (s *Snapshots) Receive(ctx context.Context, m *raftpb.Message, database io.Reader) error {
	if s.database == nil {
		return errNoDatabase
	}
	if err := logentry.ValidateSnapshot(m, s.client.Status().Member); err != nil {
		return fmt.Errorf("invalid snapshot message: %w", err)
	}
	if !s.receiving.TryLock() {
		return errSnapshotBusy
	}
	defer s.receiving.Unlock()
	if s.client.view.Load().Installing {
		return errSnapshotBusy
	}
	if err := s.dir.KeepOnly(s.taken); err != nil {
		return fmt.Errorf("delete an obsolete database snapshot: %w", err)
	}
	install, err := s.save(m.GetSnapshot(), database)
	if err != nil {
		return err
	}
	offer := &raftcore.OfferSnapshot{Message: m, Install: install, Taken: actors.NewReply[bool]()}
	if err := s.client.ref.Tell(actors.Control, offer); err != nil {
		return errors.Join(rafterr.FromRuntime(err), s.dir.Remove(install.Index))
	}
	// Keep waiting even if the sender disconnects. Only raft's response shows whether the WAL refers to the file.
	taken, err := s.client.ref.Await(context.WithoutCancel(ctx), offer.Taken)
	if taken || err != nil {
		s.taken = install.Index
		return err
	}
	return s.dir.Remove(install.Index)
}

// save stores a received database durably, if it matches the snapshot's metadata.
func (s *Snapshots) save(snapshot *raftpb.Snapshot, database io.Reader) (*proto.Install, error) {
	defer s.meter.StartDatabaseSave()()
	meta := snapshot.GetMetadata()
	index := proto.Index(meta.GetIndex())
	install := &proto.Install{Index: index, Term: proto.Term(meta.GetTerm()), Path: s.dir.Path(index)}
	return install, s.dir.Save(index, database, func(path string) error {
		state, err := s.database.Inspect(path)
		if err != nil {
			return err
		}
		if state.Index != index {
			return fmt.Errorf("it holds index %d", state.Index)
		}
		if err := recovery.CheckOldSnapshot(snapshot, state.Membership); err != nil {
			return err
		}
		if err := ConfStateOf(state.Membership).Equivalent(meta.GetConfState()); err != nil {
			return fmt.Errorf("its members are not those of the snapshot: %w", err)
		}
		install.Membership = membership.Clone(state.Membership)
		install.Membership.ClusterID = s.cluster
		return nil
	})
}

// FinishInstall completes the installation of a leader's snapshot after a crash has interrupted it. In that state the
// WAL starts at index, but the database file is older. The database must be closed. If check rejects the snapshot's
// file, FinishInstall fails without changing anything.
func FinishInstall(d Disk, snapDir, database string, index proto.Index, check func(path string) error) error {
	err := snapdb.Dir{Disk: d, Name: snapDir}.Promote(index, database, check)
	if err != nil {
		return fmt.Errorf("%w: the WAL starts at index %d and %s is older: %w; if the other members have a quorum, "+
			"remove this member and add it again with an empty data directory; otherwise continue from one of them or "+
			"restore a backup, as in docs/members.md",
			ErrFileBehindLog, index, database, err)
	}
	return nil
}

func (s *Snapshots) configure(cfg *Config, meter *walactor.Meter) {
	dir := snapdb.Dir{Disk: cfg.Disk, Name: cfg.SnapDir, TimeSync: meter.StartDatabaseSync}
	if cfg.Database != nil {
		// The database is at least at the start of the WAL, so no received snapshot that a crash has left here is needed.
		if err := dir.Clear(); err != nil {
			cfg.Logger.Warn().Err(err).Msg("could not delete an unused database snapshot")
		}
	}
	s.database, s.cluster, s.dir, s.meter = cfg.Database, cfg.Meta.Cluster, dir, meter
}
