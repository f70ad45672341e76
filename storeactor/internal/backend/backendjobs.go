package backend

import (
	"fmt"
	"math"
	"time"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// admitCompaction queues a compaction behind the commit of everything sent before it, its scheduled revision included.
func (b *backend) admitCompaction(m *mvcc.CompactFile) {
	actors.Must(len(b.compactions) < compactionsWaitingMax, "%d compactions wait", len(b.compactions))
	d := newDeletion(m, b.previous, b.core.want(), b.cfg.CompactionBatch)
	if m.Revision <= b.scheduled || max(b.previous, 0) < b.valuesDropped {
		d.hash = nil
	}
	b.previous = m.Revision
	b.compactions = append(b.compactions, d)
}

// compact takes the next step of the first compaction, or the next of the empty commits that end it, when it is time.
func (b *backend) compact() {
	if len(b.compactions) == 0 || b.self.Armed(timerDeletion) {
		return
	}
	d := b.compactions[0]
	if !b.mayDelete(d) || d.settling == 0 && b.copying.full() {
		return
	}
	start := b.self.Now()
	if d.started.IsZero() {
		d.started, b.unhashed = start, nil
	}
	if d.settling > 0 {
		b.settle(d)
		return
	}
	if len(d.current.writes) == 0 {
		var err error
		d.current, err = d.step(b.view, func() bool { return b.self.Now().Sub(start) > compactionStepTime })
		mustWrite("read for a compaction", err)
	}
	b.tryDeletion(&fileCommit{
		bytes:  int64(d.current.bytes),
		write:  func(w dbfile.FileWrite) { apply(w, d.piece()) },
		shrink: d.shrink,
		done: func() {
			b.copying.forget(d.piece())
			b.tellStore()
			b.stepped(d, start)
		},
	})
}

// stepped follows a commit of a compaction and arms the next one.
func (b *backend) stepped(d *deletion, start time.Time) {
	now := b.self.Now()
	b.metrics.compactionPause.Observe(Milliseconds(now.Sub(start)))
	if last := d.committed(); last {
		if d.deleted > 0 {
			d.settling = compactionSettleMax
		}
		b.armSettling(d)
		return
	}
	b.armDeletion(d.pace(b.cfg.CompactionPause))
}

// countWritten tells the running compaction how much a checkpoint has written.
func (b *backend) countWritten(plan *checkpointPlan) {
	if len(b.compactions) == 0 || b.compactions[0].started.IsZero() {
		return
	}
	for _, w := range plan.writes {
		b.compactions[0].written += len(w.Batch)
	}
}

// settle makes an empty commit for the pages that a compaction without steps left gave up, if they are not free yet.
func (b *backend) settle(d *deletion) {
	if !b.pending(d) { // a checkpoint has come in between
		b.armSettling(d)
		return
	}
	b.tryDeletion(&fileCommit{write: func(dbfile.FileWrite) {}, done: func() {
		b.tellStore()
		d.settling--
		b.armSettling(d)
	}})
}

// pending reports whether one more empty commit is to be made for a compaction.
func (b *backend) pending(d *deletion) bool {
	return d.settling > 0 && b.cfg.File.Sizes().Pending > b.cfg.CompactionPending
}

// armSettling reports a compaction without steps left when nothing is pending. What comes next has a step of its own:
// the next empty commit, or the compaction that waits behind it.
func (b *backend) armSettling(d *deletion) {
	if b.pending(d) {
		b.armDeletion(b.cfg.CompactionPause)
		return
	}
	b.compacted(d, b.self.Now())
	b.armDeletion(0)
}

func (b *backend) armDeletion(pause time.Duration) {
	if len(b.compactions) > 0 {
		b.self.Arm(timerDeletion, pause, deletionDue{})
	}
}

// compacted reports the first compaction as finished.
func (b *backend) compacted(d *deletion, now time.Time) {
	b.compactions = append([]*deletion(nil), b.compactions[1:]...)
	took := now.Sub(d.started)
	b.metrics.compactionAll.Observe(Milliseconds(took))
	b.metrics.compactionKeys.Add(float64(d.deleted))
	b.metrics.compactionLast.Set(float64(now.Unix()))
	b.hashCompaction(d.hash)
	sizes, line := b.cfg.File.Sizes(), b.cfg.Logger.Info()
	if h, known := b.cfg.Stored.at(d.request.Revision); known {
		line = line.Uint32("hash", h.Hash)
	}
	line.
		Int64("compact-revision", int64(d.request.Revision)).
		Str("took", took.String()).
		Int("number-of-keys-compacted", d.deleted).
		Int64("current-db-size-bytes", sizes.Total).
		Str("current-db-size", SizeText(sizes.Total)).
		Int64("current-db-size-in-use-bytes", sizes.InUse).
		Str("current-db-size-in-use", SizeText(sizes.InUse)).
		Msg("finished scheduled compaction")
	b.dugOut()
	b.cfg.Store.CompactedPhysically(&CompactedPhysically{Revision: d.request.Revision})
}

// SizeText prints a number of bytes for an operator as etcd does: decimal units, one digit behind the point below 10.
func SizeText(bytes int64) string {
	if bytes < 10 {
		return fmt.Sprintf("%d B", bytes)
	}
	value, unit := float64(bytes), 0
	for ; value >= 1000 && unit < len(sizeUnits)-1; unit++ {
		value /= 1000
	}
	if value = math.Floor(value*10+0.5) / 10; value < 10 {
		return fmt.Sprintf("%.1f %s", value, sizeUnits[unit])
	}
	return fmt.Sprintf("%.0f %s", value, sizeUnits[unit])
}

var sizeUnits = [...]string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}

func (b *backend) viewEnded() bool {
	v, endable := b.view.(dbfile.Revocable)
	return endable && v.Ended()
}
