package walactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/wal"
)

// walName is the wal actor's place in the tree.
const walName = "raft/wal"

// walPolicy is group commit: while one fsync runs, appends gather in the mailbox, and the next turn takes them all.
// The batch is as large as the disk is slow, without a timer. A sender sees a full mailbox as actors.ErrFull.
var walPolicy = actors.Batch[Message](
	actors.Bound{Messages: walInboxMessagesMax, Bytes: walInboxBytesMax},
	actors.Bound{Messages: walInboxMessagesMax, Bytes: walTurnBytesMax},
)

// Config is what the wal actor works with. It owns the log from Spawn on, and closes it.
type Config struct {
	Log     *wal.Log
	Disk    disk.Disk
	SnapDir string
	// Owner is told of completions, in the wal actor's turns.
	Owner Owner
	// SegmentsKept and SnapFilesKept are how much a snapshot leaves; 0 means the defaults, negative all.
	SegmentsKept, SnapFilesKept int
	// AvailablePercent is the share of the file system that retained segments leave available. It may be 0.
	AvailablePercent int64
	// Found, if set, is told once of each damaged segment, in the wal actor's turn.
	Found func(proto.Finding)
	// Reads starts the reader actor, without which no Read may be sent.
	Reads  bool
	Meter  *Meter
	Logger zerolog.Logger
	// order has the next segment prepared beside the actor; nil: the log does it itself when it needs one.
	order func(spareOrder)
}

// Client is how raft reaches the wal actor.
type Client struct {
	ref    actors.Ref[Message]
	spares actors.Ref[spareMessage]
	reader actors.Ref[*Read]
}

// Tell never waits. actors.ErrFull when the mailbox has no room: the caller keeps the message, and must not let a
// later one overtake it.
func (c Client) Tell(m Message) error {
	if read, ok := m.(*Read); ok {
		read.tell = c.Tell
		return c.reader.Tell(actors.Normal, read)
	}
	return c.ref.Tell(actors.Normal, m)
}

// Stop writes and syncs what was told, answers it, and closes the log.
func (c Client) Stop(ctx context.Context) error {
	return errors.Join(c.ref.Stop(ctx), c.stopHelpers(ctx))
}

func (c Client) stopHelpers(ctx context.Context) error {
	return errors.Join(c.spares.Stop(ctx), c.reader.Stop(ctx))
}

// Spawn starts the wal actor. It has a goroutine of its own, because its turns wait for the disk.
func Spawn(sys *actors.System, cfg Config) (Client, error) {
	cfg.SegmentsKept = cmp.Or(cfg.SegmentsKept, segmentsKept)
	cfg.SnapFilesKept = cmp.Or(cfg.SnapFilesKept, snapFilesKept)
	cfg.Log.SetMeter(cfg.Meter)
	spares, err := spawnSpares(sys, cfg.Disk)
	if err != nil {
		return Client{}, fmt.Errorf("raftactor: %w", err)
	}
	c := Client{spares: spares}
	if cfg.Reads {
		if c.reader, err = spawnReader(sys, &cfg); err != nil {
			return Client{}, errors.Join(fmt.Errorf("raftactor: %w", err), spares.Stop(context.Background()))
		}
	}
	cfg.Log.UseSpares(true)
	cfg.order = func(o spareOrder) {
		// The helper stops after the actor, or beside it when a stalled disk has used up the time of a shutdown.
		err := spares.Tell(actors.Normal, o)
		actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "an order for a segment was refused: %v", err)
	}
	c.ref, err = sys.Spawn(actors.Spec[Message]{
		Name:   walName,
		Policy: walPolicy,
		Pinned: true,
		Behavior: func() actors.Behavior[Message] {
			commit := cfg.Log.Commit()
			return &walActor{cfg: cfg, core: walCore{written: commit, synced: commit}}
		},
	})
	if err != nil {
		cfg.Log.UseSpares(false)
		return Client{}, errors.Join(fmt.Errorf("raftactor: %w", err), c.stopHelpers(context.Background()))
	}
	return c, nil
}

// walActor is the shell of the wal actor. A failed write or fsync ends the process: what is on disk is unknown then,
// and an fsync that is tried again may report success for pages the kernel has dropped. The next start reads what is
// there.
//
// A full disk is not that: all is written into space that was reserved before. See walkeeper.go.
type walActor struct {
	cfg    Config
	core   walCore
	spares spareKeeper
	self   actors.Self[Message]
	ref    actors.Ref[Message]
	after  func(time.Duration, Message)
	// seq is the last append that raft was told of, told the room that it was told with it.
	seq  uint64
	told FreeSpace
	// snapFails is set while snapshots find no room.
	snapFails bool
	// purgeScheduled is set while a walPurge is pending.
	purgeScheduled bool
	// purgeFailed is set from a failed deletion until the next snapshot, which tries again.
	purgeFailed bool
	// retain is raft's last Retain, and tail the Tail's. retained is set from when they hold back a surplus segment until
	// none is left.
	retain, tail Retain
	retained     bool
	// rereading is set while a job repeats a failed read.
	rereading bool
	// deleted are the segments whose space has yet to be freed. A job is running for the first.
	deleted []*deletedSegment
}

// Start is part of actors.Behavior.
func (a *walActor) Start(self actors.Self[Message]) error {
	a.self = self
	a.ref = self.Ref()
	a.after = func(d time.Duration, m Message) { self.After(d, m) }
	a.firstSpare()
	a.tellRoom() // raft measured it without the spare, and may admit no append until it hears of more
	return nil
}

// Handle is part of actors.Behavior.
func (a *walActor) Handle(_ actors.Self[Message], batch []Message) {
	for _, effect := range a.core.plan(batch) {
		switch e := effect.(type) {
		case writeLog:
			if a.write(e); len(e.appends) == 0 { // raft must not take a confirmation's sync for silence
				a.tellPersisted(a.seq)
			}
		case tellPersisted:
			a.tellPersisted(e.seq)
		case tellConfirmed:
			e.confirm.Done(nil)
		case storeSnapshot:
			a.storeSnapshot(e)
		case manageSegments:
			a.manageSegments(e.message)
		default:
			actors.Must(false, "wal has no way to execute a %T", e)
		}
	}
	a.tellRoom()
	a.mindSpare()
}

func (a *walActor) manageSegments(m Message) {
	switch m := m.(type) {
	case *walSpare:
		a.onSpare(m)
	case *walRetry:
		if m.generation == a.spares.generation {
			a.spares.again()
		}
	case walPurge:
		a.purgeScheduled = false
		a.purgeSegments(1)
	case Retain:
		a.onRetain(m)
	case walDamaged:
		a.onDamaged(m)
	case walUnreadable:
		a.onUnreadable(m)
	case walReread:
		a.onReread(m)
	case walReclaimed:
		a.onReclaimed()
	}
}

// Stop is part of actors.Behavior. What was admitted is written; confirmations that nothing can give any more fail.
func (a *walActor) Stop() {
	for _, w := range a.core.waiting {
		w.Done(actors.ErrStopped)
	}
	a.core.waiting = nil
	if err := a.cfg.Log.Close(); err != nil {
		a.cfg.Logger.Error().Err(err).Msg("the log could not be closed cleanly")
	}
	a.freeDeleted()
}

func (a *walActor) write(e writeLog) {
	log := a.cfg.Log
	for _, m := range e.appends {
		err := log.Append(nil, m.Entries)
		actors.Must(err == nil, "wal append: %v", err)
	}
	err := log.Append(e.hardState, nil)
	actors.Must(err == nil, "wal append: %v", err)
	switch {
	case e.confirming:
		err = log.SyncAt(disk.Confirm)
	case e.sync:
		err = log.Sync()
	default:
		err = log.Flush()
	}
	actors.Must(err == nil, "the log's disk failed: %v", err)
}

// storeSnapshot keeps the order that Snapshot promises. Without room for the file there is no snapshot, and all that
// a start needs stays as it is.
func (a *walActor) storeSnapshot(e storeSnapshot) {
	record := e.snapshot.Record
	saved := a.cfg.Meter.start(a.cfg.Meter.Metrics.snapSave)
	err := a.saveSnapFile(e.snapshot)
	if disk.Full(err) && a.freeSpace() {
		err = a.saveSnapFile(e.snapshot)
	}
	if disk.Full(err) {
		a.snapshotFailed(e.snapshot, err)
		return
	}
	actors.Must(err == nil, "the disk of the snapshot files failed: %v", err)
	a.tellPersisted(a.seq) // appends wait behind a snapshot, and raft must not take its syncs for silence
	err = a.cfg.Log.AppendSnapshotWithState(record, e.snapshot.HardState)
	actors.Must(err == nil, "the log's disk failed: %v", err)
	saved()
	a.snapFails = false
	a.purge(record.Index)
	a.cfg.Owner.SnapshotSaved(record.Index)
}

// saveSnapFile writes the .snap file.
func (a *walActor) saveSnapFile(s *Snapshot) error {
	encoded := a.cfg.Meter.start(a.cfg.Meter.Metrics.snapMarshal)
	frame, err := wal.EncodeSnapFile(s.file())
	if err != nil {
		return err
	}
	encoded()
	done := a.cfg.Meter.start(a.cfg.Meter.Metrics.snapFsync)
	name := wal.SnapFileName(s.Record.Term, s.Record.Index)
	if err := wal.WriteSnapFile(a.cfg.Disk, a.cfg.SnapDir, name, frame); err != nil {
		return err
	}
	done()
	return nil
}

// snapshotFailed does without the snapshot. The core counts on the sync that comes with one, and on the hard state of
// one that came from the leader, which would be durable with the record only: rule 4.5 does not hold without it.
func (a *walActor) snapshotFailed(s *Snapshot, cause error) {
	index := s.Record.Index
	actors.Must(s.HardState == nil, "no room for the file of the leader's snapshot at %d: %v", index, cause)
	err := a.cfg.Log.SyncAt(disk.SnapRecord)
	actors.Must(err == nil, "the log's disk failed: %v", err)
	if !a.snapFails {
		a.cfg.Logger.Warn().Err(cause).Uint64("snapshot-index", uint64(index)).
			Msg("no room for a snapshot file, older segments of the log stay; it is tried again")
	}
	a.snapFails = true
	a.cfg.Owner.SnapshotFailed(index)
}

// purge gives back what a start at the snapshot does not need. Its failure costs space, not truth.
func (a *walActor) purge(upTo proto.Index) {
	before := a.cfg.Log.Released()
	if err := a.cfg.Log.Release(upTo); err != nil {
		a.cfg.Logger.Warn().Err(err).Msg("a released segment could not be closed")
	}
	a.purgeFailed = false
	a.purgeReleased(a.cfg.Log.Released() - before)
	if keep := a.cfg.SnapFilesKept; keep > 0 {
		if err := wal.PurgeSnapFiles(a.cfg.Disk, a.cfg.SnapDir, keep); err != nil {
			a.cfg.Logger.Warn().Err(err).Msg("old snapshot files could not be deleted")
		}
	}
}

// file is the snapshot as the .snap file holds it.
func (s *Snapshot) file() *raftpb.Snapshot {
	index, term := uint64(s.Record.Index), uint64(s.Record.Term)
	return &raftpb.Snapshot{
		Data:     s.Data,
		Metadata: &raftpb.SnapshotMetadata{ConfState: s.Record.ConfState, Index: &index, Term: &term},
	}
}
