package backend

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// backend is the shell of the actor that owns the file. Nobody else writes it. It does these things, in one order:
//
//   - checkpoints: what the store applied goes into the file in one transaction with its index, after the log has
//     confirmed that index (checkpointer decides, commit executes);
//   - after each commit, the new read handle goes to the store, then raft is told;
//   - compactions: one after the other, in steps with commits of their own (deletion decides);
//   - hashes: ordered behind the writes they were sent after, computed beside the actor over the handle of the commit
//     that holds those writes. Deletions of a later compaction cannot be in that commit, because they start only after
//     the commit that stored its scheduled revision;
//   - snapshots: as hashes, and one defragmentation at a time: a worker copies in rounds beside all of the above, and
//     for the last one alone no commit is made (backenddefragment.go).
//
// A commit that finds the disk full has changed nothing: it is tried again until there is space, and only a
// compaction may pass it (backenddisk.go, digout.go). Any other failed commit ends the process: after a failed fsync
// nobody knows what the file holds.
type backend struct {
	cfg     Config
	metrics *fileMetrics
	self    actors.Self[backendMessage]

	core checkpointer
	// filed is what the file holds; core.position is ahead of it while a commit waits for space.
	filed checkpointPosition
	// stuck is the commit that found the disk full, nil when there is none.
	stuck *fileCommit
	full  diskFull
	// view is the handle of the last commit; backend holds one reference.
	view dbfile.FileView
	// replaced are handles of earlier commits that readers may still hold, oldest first.
	replaced []replacedView

	deaf bool // what the mailbox knows about whispers

	// scheduled is the newest compaction that an earlier process began; previous is the compact revision before the next.
	scheduled, previous proto.Revision
	compactions         []*deletion
	// valuesDropped is the last compaction some of whose obsolete values were never written, so that no hash covers them.
	valuesDropped proto.Revision

	hashes   []waitingHash   // wait for a commit
	hashJobs []*hashJob      // have their handle, wait for the worker
	hashing  dbfile.FileView // the handle that the worker reads; nil while it does not run
	// unhashed is the last compaction while its hash is not known and the next compaction has not begun.
	unhashed *compactionHash
	// hashAhead is how many more compactions start their hash unasked.
	hashAhead int

	snapshots    []waitingSnapshot // wait for a commit
	snapshotJobs []*snapshotJob    // hold a transaction and have not been copied
	snapshotting bool              // the worker runs
	extending    int               // jobs that add the backlog to a snapshot
	open         atomic.Int64      // snapshots that take a place among SnapshotsOpenMax
	openForPeers atomic.Int64      // snapshots that take a slot among PeerSnapshotsMax

	copying *defragmentation  // nil when none is under way
	callers []*DefragmentFile // wait for the next one

	lowering lowering
	// installing waits for a running defragmentation to end.
	installing *InstallRequest

	// stopping is set for good by finishBackend, and finishing until that is answered.
	stopping  bool
	finishing *finishBackend
}

type replacedView struct {
	view  dbfile.FileView
	since time.Time
}

// waitingHash waits until the file holds its index.
type waitingHash struct {
	request *HashRequest
	after   proto.Index
}

func newBackend(cfg Config, metrics *fileMetrics) *backend {
	return &backend{cfg: cfg, metrics: metrics, core: checkpointer{
		limits: checkpointLimits{
			interval: cfg.CheckpointInterval, writes: cfg.CheckpointWrites, bytes: cfg.CheckpointBytes,
		},
		position: checkpointPosition{index: cfg.Index, term: cfg.Term, revision: cfg.Revision},
	}}
}

// Start implements actors.Behavior.
func (b *backend) Start(self actors.Self[backendMessage]) error {
	b.self = self
	view, err := b.cfg.File.View()
	if err != nil {
		return fmt.Errorf("open the first read handle: %w", err)
	}
	if err := b.readStart(view); err != nil {
		view.Release()
		return err
	}
	b.view, b.filed = view, b.core.position
	b.tellStatus(FileStatus{})
	dbfile.ReserveOf(b.cfg.File).HoldReserve()
	dbfile.ReclaimerOf(b.cfg.File).OnReclaim(self.Ref().Tick)
	SayReady(b.cfg.Logger, b.cfg.Membership, b.filed.storageVersion)
	return nil
}

// readStart reads what the commits and compactions to come go on from.
func (b *backend) readStart(view dbfile.FileView) error {
	start, err := schema.ReadCompactions(view)
	if err != nil {
		return err
	}
	b.scheduled, b.previous = start.Scheduled, start.Finished
	confState, found, err := view.Append(nil, proto.BucketMeta, schema.MetaConfState)
	if err != nil {
		return err
	}
	if found {
		b.core.position.confState = confState
	}
	version, _, err := view.Append(nil, proto.BucketMeta, schema.MetaStorageVersion)
	if err != nil {
		return err
	}
	b.core.position.storageVersion = string(version)
	return nil
}

// Handle implements actors.Behavior.
func (b *backend) Handle(_ actors.Self[backendMessage], batch []backendMessage) {
	for _, m := range batch {
		switch m := m.(type) {
		case *Write:
			b.core.admit(b.self.Now(), m)
		case compactRequest:
			b.admitCompaction(m.file)
		case *HashRequest:
			b.admitHash(m)
		case *SnapshotFile:
			b.admitSnapshot(m)
		case *DefragmentFile:
			b.admitDefragment(m)
		case *InstallRequest:
			b.installing = m
		case *finishBackend:
			b.core.want()
			b.stopping, b.finishing = true, m
			b.cancelJobs()
		case *commitConfirmed:
			b.confirmed(m)
		case hashDone:
			b.hashEnded()
		case snapshotDone:
			b.snapshotting = false
		case snapshotExtended:
			b.extending--
		case reclaimDue:
			b.reclaim(m.tasks)
		case *roundCopied:
			b.copied(m)
		case diskFullDue:
			b.core.refused = false
			b.retryCommit()
		case pagesFreed:
			b.retryCommit()
		case *snapshotPassed:
			b.lowering.answered(m)
		case checkpointDue, deletionDue, snapshotsDue, viewsDue, reclaimed: // the turn is all they ask for
		default:
			actors.Must(false, "backend got a %T", m)
		}
	}
	b.install()
	b.digOut()
	b.checkpoint()
	b.lowerStorage()
	b.startHash()
	b.startSnapshot()
	b.compact()
	b.startDefragment()
	b.turnAway()
	b.endOldViews(b.self.Now())
	b.cfg.Busy.Store(b.busy())
	b.finish()
	b.listen()
}

// listen lets writes wake the backend only when nothing else will: while a checkpoint is awaited, its timer or the
// log's answer brings a turn that takes them all. While the disk is full they are counted as they come.
func (b *backend) listen() {
	if deaf := (b.core.asking != 0 || b.self.Armed(timerCheckpoint)) && b.stuck == nil; deaf != b.deaf {
		b.deaf = deaf
		b.self.Listen(actors.Normal, !deaf)
	}
}

// Stop implements actors.Behavior.
func (b *backend) Stop() {
	for _, h := range b.hashes {
		h.request.Reply.Fail(actors.ErrStopped)
	}
	for _, j := range b.hashJobs {
		j.view.Release()
		j.reply.Fail(actors.ErrStopped)
	}
	b.cfg.Busy.Store(false)
	dbfile.ReclaimerOf(b.cfg.File).OnReclaim(nil)
	b.failSnapshots(actors.ErrStopped)
	for _, j := range b.snapshotJobs {
		j.finish(actors.ErrStopped)
	}
	if b.copying != nil {
		b.callers = append(b.copying.callers, b.callers...)
	}
	for _, c := range b.callers {
		c.Reply.Fail(actors.ErrStopped)
	}
	if b.finishing != nil {
		b.finishing.reply.Fail(actors.ErrStopped)
	}
	b.view.Release()
}

func (b *backend) confirmed(m *commitConfirmed) {
	b.core.answered(b.self.Now(), m.index, m.err)
	if m.err == nil {
		return
	}
	b.cfg.Logger.Warn().Err(m.err).Uint64("index", uint64(m.index)).
		Msg("the log did not confirm a checkpoint; it stays out of the file")
	if b.finishing != nil {
		b.finishing.reply.Fail(fmt.Errorf("checkpoint at index %d: %w", m.index, m.err))
		b.finishing = nil
	}
}

// checkpoint does what the core says until it says wait.
func (b *backend) checkpoint() {
	for !b.held() {
		action, index, wait := b.core.next(b.self.Now())
		switch action {
		case checkpointCommit:
			b.try(b.checkpointCommit(b.core.take()))
			continue
		case checkpointAsk:
			b.ask(index)
		case checkpointLater:
			if !b.self.Armed(timerCheckpoint) {
				b.self.Arm(timerCheckpoint, wait, checkpointDue{})
			}
		}
		return
	}
}

func (b *backend) ask(index proto.Index) {
	ref := b.self.Ref()
	b.cfg.Log.ConfirmCommit(index, func(err error) {
		tellSelf(ref, &commitConfirmed{index: index, err: err})
	})
}

// tellSelf brings an answer into the backend's own mailbox. It cannot be full: the backend has two questions out at most,
// and its timers and jobs are few.
func tellSelf(ref actors.Ref[backendMessage], m backendMessage) {
	err := ref.Tell(actors.Control, m)
	actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "backend's control lane: %v", err)
}

// checkpointCommit puts a plan into the file. Persist before telling: the store may forget what the file holds, raft
// may release the log below it.
func (b *backend) checkpointCommit(plan *checkpointPlan) *fileCommit {
	return &fileCommit{
		plan:  plan,
		bytes: int64(plan.bytes),
		write: func(w dbfile.FileWrite) {
			for _, waiting := range plan.writes {
				apply(w, waiting.Batch)
			}
			apply(w, plan.metaWrites())
		},
		done: func() {
			b.filed = plan.position
			b.countWritten(plan)
			b.lowering.refused = false
			b.tellStatus(*b.cfg.status.Load())
			if plan.storageVersionDirty {
				b.sayStorageVersion(plan.position.membership)
			}
			b.tellStore()
			if b.cfg.Notify.Checkpointed != nil {
				p := &plan.position
				b.cfg.Notify.Checkpointed(p.index, p.term, p.confState, p.membership)
			}
		},
	}
}

// begin opens the write transaction. When the commit might not fit the address space of the file it would wait for
// every open handle; those who hold them wait for this commit. So they are cut off first, and find a new one after it.
func (b *backend) begin(bytes int64) dbfile.FileWrite {
	if bytes > 0 && b.cfg.File.NeedsRemap(bytes) { // an empty commit does not make the file grow
		b.cfg.Logger.Warn().Int64("size", b.cfg.File.Sizes().Total).
			Msg("the database file outgrew its reserved address space; all read handles are cut off")
		b.cfg.File.PrepareRemap()
	}
	w, err := b.cfg.File.Begin()
	mustWrite("begin", err)
	return w
}

func apply(w dbfile.FileWrite, writes []proto.BucketWrite) {
	for i := range writes {
		if writes[i].Delete {
			mustWrite("delete", w.Delete(writes[i].Bucket, writes[i].Key))
		} else {
			mustWrite("put", w.Put(writes[i].Bucket, writes[i].Key, writes[i].Value))
		}
	}
}

// renewView takes a handle on the last commit.
func (b *backend) renewView() {
	view, err := b.cfg.File.View()
	mustWrite("view", err)
	b.setView(view)
}

// setView takes over one reference to a handle on the last commit.
func (b *backend) setView(view dbfile.FileView) {
	now := b.self.Now()
	b.replaced = append(b.replaced, replacedView{view: b.view, since: now})
	b.view.Release()
	b.view = view
	b.endOldViews(now)
}

// endOldViews forgets the handles that are given back, and cuts off those that readers hold for too long.
func (b *backend) endOldViews(now time.Time) {
	kept := b.replaced[:0]
	for _, r := range b.replaced {
		v, endable := r.view.(dbfile.Revocable)
		switch {
		case !endable || v.Ended():
		case now.Sub(r.since) > viewAgeMax && r.view != b.hashing:
			v.Revoke()
			b.metrics.viewsCutOff.Inc()
			b.cfg.Logger.Warn().Str("age", now.Sub(r.since).String()).Msg("a read handle on an old commit was cut off")
		default:
			kept = append(kept, r)
		}
	}
	clear(b.replaced[len(kept):])
	b.replaced = kept
	if len(kept) > 0 && !b.self.Armed(timerViews) {
		// Also when nothing is written: what was replaced by a defragmentation takes disk until its last handle is gone.
		b.self.Arm(timerViews, viewAgeMax, viewsDue{})
	}
}

// mustWrite is fail-stop: after an error of the file nobody knows what it holds.
func mustWrite(what string, err error) {
	if err != nil {
		panic(fmt.Errorf("database file: %s: %w", what, err))
	}
}

// tellStore hands the newest handle over, with a reference of its own, and the callers whom the store is to answer.
func (b *backend) tellStore(callers ...*DefragmentFile) {
	actors.Must(b.view.Retain(), "the handle of the last commit is gone")
	p := &b.filed
	b.cfg.Store.Checkpointed(&Checkpointed{
		Index: p.index, Revision: p.revision, View: b.view, Sizes: b.cfg.File.Sizes(), Callers: callers,
	})
}

// finish answers stop when nothing is left to commit and no job reads the database.
func (b *backend) finish() {
	switch {
	case b.finishing == nil || b.busy():
		return
	case b.stuck != nil:
		b.finishing.reply.Fail(fmt.Errorf("checkpoint at index %d: %w", b.core.position.index, dbfile.ErrDiskFull))
	case len(b.core.waiting) == 0:
		b.finishing.reply.Send(struct{}{})
	default:
		return
	}
	b.finishing = nil
}
