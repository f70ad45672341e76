package backend

import (
	"context"
	"errors"
	"time"

	"github.com/dustin/go-humanize"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// compactor deletes the records of one compaction after the other, in steps with commits of their own. A deletion
// decides what each step takes.
type compactor struct {
	part
	queue []*deletion // the first one is under way
	// reading says that the job which reads a step has yet to report.
	reading bool
	// scheduled is the newest compaction that an earlier process began; previous is the compact revision before the next.
	scheduled, previous proto.Revision
	// finished is the last compaction whose records are all deleted.
	finished proto.Revision
	// valuesDropped is the last compaction some of whose obsolete values were never written, so that no hash covers them.
	valuesDropped proto.Revision
}

// resume goes on from the records of a database, at a start or after an install.
func (c *compactor) resume(from schema.CompactionRecords) {
	c.scheduled, c.previous = from.Scheduled, from.Finished
	c.finished = from.Finished
}

// drop forgets the database that an install replaces.
func (c *compactor) drop() { c.queue, c.valuesDropped = nil, 0 }

func (c *compactor) busy() bool { return len(c.queue) > 0 }

// forgoHashes notes that values which the compaction at revision deletes were never written.
func (c *compactor) forgoHashes(revision proto.Revision) {
	c.valuesDropped = revision
	for _, d := range c.queue {
		d.hash = nil
	}
}

// admit queues a compaction behind the commit of everything sent before it, its scheduled revision included.
func (c *compactor) admit(m *mvcc.CompactFile) {
	actors.Must(len(c.queue) < compactionsWaitingMax, "%d compactions wait", len(c.queue))
	d := newDeletion(m, c.previous, c.b.core.want(), c.cfg.CompactionBatch)
	if m.Revision <= c.scheduled || max(c.previous, 0) < c.valuesDropped {
		d.hash = nil
	}
	c.previous = m.Revision
	c.queue = append(c.queue, d)
}

// advance takes the next step of the first compaction, or the next of the empty commits that end it, when it is time.
func (c *compactor) advance() {
	if len(c.queue) == 0 || c.self.Armed(timerDeletion) {
		return
	}
	d := c.queue[0]
	if !c.b.disk.mayDelete(d) || d.settling == 0 && c.b.defrag.holdsDeletions() {
		return
	}
	start := c.self.Now()
	if d.started.IsZero() {
		d.started = start
		c.b.hashes.compactionBegins()
	}
	if d.settling > 0 {
		c.settle(d)
		return
	}
	d.takeNext()
	c.readNext(d)
	if len(d.current.writes) == 0 {
		return
	}
	c.b.disk.tryDeletion(&fileCommit{
		bytes:  int64(d.current.bytes),
		write:  func(w dbfile.FileWrite) { apply(w, d.piece()) },
		shrink: d.shrink,
		done: func() {
			c.b.defrag.run.forget(d.piece())
			c.b.tellStore()
			c.stepped(d, start)
		},
	})
}

// stepRead is the report of the job that reads a step. After an install nobody uses its deletion any more.
type stepRead struct {
	of   *deletion
	step deletionStep
	err  error
}

func (*stepRead) backendMessage() {}

// readNext has the next step read while the current one and checkpoints are committed.
func (c *compactor) readNext(d *deletion) {
	if c.reading || d.next != nil || d.current.done || c.b.stopping {
		return
	}
	c.reading = true
	file := c.cfg.File
	reader := d.reader
	speed := d.speed
	c.self.Go(actors.Job[backendMessage]{Name: jobReadCompaction, Run: func(ctx context.Context) backendMessage {
		view, err := file.View()
		if err != nil {
			return &stepRead{of: d, err: err}
		}
		defer view.Release()
		step, err := reader.step(ctx, view, speed)
		return &stepRead{of: d, step: step, err: err}
	}})
}

// read takes the job's report.
func (c *compactor) read(m *stepRead) {
	c.reading = false
	if errors.Is(m.err, dbfile.ErrClosed) {
		return // a stop has timed out and closed the database
	}
	mustWrite("read for a compaction", m.err)
	m.of.next = &m.step
}

// stepped follows a commit of a compaction and arms the next one.
func (c *compactor) stepped(d *deletion, start time.Time) {
	now := c.self.Now()
	c.metrics.compactionPause.Observe(Milliseconds(now.Sub(start)))
	if last := d.committed(); last {
		if d.deleted > 0 {
			d.settling = compactionSettleMax
		}
		c.armSettling(d)
		return
	}
	c.armDeletion(d.pace(c.pause()))
}

// pause separates two steps. It is short while a defragmentation waits, whose caller has a timeout.
func (c *compactor) pause() time.Duration {
	if c.b.defrag.awaitsCompaction() {
		return min(c.cfg.CompactionPause, compactionPauseAwaited)
	}
	return c.cfg.CompactionPause
}

// shortenPause applies pause to the one that has begun.
func (c *compactor) shortenPause() {
	if c.self.Armed(timerDeletion) {
		c.armDeletion(c.pause())
	}
}

// countWritten tells the running compaction how much a checkpoint has written.
func (c *compactor) countWritten(plan *checkpointPlan) {
	if len(c.queue) == 0 || c.queue[0].started.IsZero() {
		return
	}
	for _, w := range plan.writes {
		c.queue[0].written += w.records()
	}
}

// settle makes an empty commit for the pages that a compaction without steps left gave up, if they are not free yet.
func (c *compactor) settle(d *deletion) {
	if !c.pending(d) { // a checkpoint has come in between
		c.armSettling(d)
		return
	}
	c.b.disk.tryDeletion(&fileCommit{write: func(dbfile.FileWrite) {}, done: func() {
		c.b.tellStore()
		d.settling--
		c.armSettling(d)
	}})
}

// pending reports whether one more empty commit is to be made for a compaction.
func (c *compactor) pending(d *deletion) bool {
	return d.settling > 0 && c.cfg.File.Sizes().Pending > c.cfg.CompactionPending
}

// armSettling reports a compaction without steps left when nothing is pending. What comes next has a step of its own:
// the next empty commit, or the compaction that waits behind it.
func (c *compactor) armSettling(d *deletion) {
	if c.pending(d) {
		c.armDeletion(c.pause())
		return
	}
	c.compacted(d, c.self.Now())
	c.armDeletion(0)
}

func (c *compactor) armDeletion(pause time.Duration) {
	if len(c.queue) > 0 {
		c.self.Arm(timerDeletion, pause, turnDue{})
	}
}

// compacted reports the first compaction as finished.
func (c *compactor) compacted(d *deletion, now time.Time) {
	c.queue = append([]*deletion(nil), c.queue[1:]...)
	c.finished = d.request.Revision
	took := now.Sub(d.started)
	c.metrics.compactionAll.Observe(Milliseconds(took))
	c.metrics.compactionKeys.Add(float64(d.deleted))
	c.metrics.compactionLast.Set(float64(now.Unix()))
	c.b.hashes.compactionEnded(d.hash)
	sizes, line := c.cfg.File.Sizes(), c.cfg.Logger.Info()
	line.Int64("compact-revision", int64(d.request.Revision)).Str("took", took.String()) // scripts read these by position
	if h, known := c.cfg.Stored.at(d.request.Revision); known {
		line = line.Uint32("hash", h.Hash)
	}
	line.
		Int("number-of-keys-compacted", d.deleted).
		Int64("current-db-size-bytes", sizes.Total).
		Str("current-db-size", SizeText(sizes.Total)).
		Int64("current-db-size-in-use-bytes", sizes.InUse).
		Str("current-db-size-in-use", SizeText(sizes.InUse)).
		Msg("finished scheduled compaction")
	c.b.disk.compactionEnded()
	c.cfg.Store.CompactedPhysically(&CompactedPhysically{Revision: d.request.Revision})
}

// SizeText prints a number of bytes for an operator as etcd does: decimal units, one digit behind the point below 10.
func SizeText(bytes int64) string { return humanize.Bytes(uint64(max(bytes, 0))) }

func (b *backend) viewEnded() bool {
	v, endable := b.view.(dbfile.Revocable)
	return endable && v.Ended()
}
