package backend

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// Who has the right to the answer of a snapshot request: the worker that has one, or the caller that has gone.
const (
	claimOpen int32 = iota
	claimAnswered
	claimAbandoned
)

// Abandon takes the right to the answer away; false when the answer is there already.
func (m *SnapshotFile) Abandon() bool { return m.claim.CompareAndSwap(claimOpen, claimAbandoned) }

// abandoned reports whether nobody waits any more.
func (m *SnapshotFile) abandoned() bool { return m.claim.Load() == claimAbandoned }

// deliver answers with a snapshot, or closes it when nobody wants it.
func (m *SnapshotFile) deliver(s *Snapshot) {
	if m.claim.CompareAndSwap(claimOpen, claimAnswered) {
		m.Reply.Send(s)
		return
	}
	m.Reply.Fail(errors.Join(errSnapshotAbandoned, s.Close()))
}

// fail answers with an error.
func (m *SnapshotFile) fail(err error) {
	m.claim.CompareAndSwap(claimOpen, claimAnswered)
	m.Reply.Fail(err)
}

// errSnapshotAbandoned ends the work for a caller that has gone; nobody sees it.
var errSnapshotAbandoned = errors.New("storeactor: nobody waits for the snapshot")

// waitingSnapshot waits until the file holds its index.
type waitingSnapshot struct {
	request *SnapshotFile
	after   proto.Index
	leave   func() // gives its place among SnapshotsOpenMax back
}

// admitSnapshot queues a snapshot behind the commit of everything sent before it.
func (b *backend) admitSnapshot(m *SnapshotFile) {
	if b.stopping {
		m.fail(actors.ErrStopped)
		return
	}
	leave, ok := b.takeSnapshotSlot(m)
	if !ok {
		m.fail(ErrSnapshotsOpen)
		return
	}
	m.began = b.self.Now()
	b.snapshots = append(b.snapshots, waitingSnapshot{request: m, after: b.core.want(), leave: leave})
}

// takeSnapshotSlot reserves a slot, if one is free. Followers and backups have separate slots.
func (b *backend) takeSnapshotSlot(m *SnapshotFile) (release func(), ok bool) {
	open, limit, gauge := &b.open, int64(SnapshotsOpenMax), b.metrics.snapshotsOpen
	if m.ForPeer {
		open, limit = &b.openForPeers, PeerSnapshotsMax
	}
	if open.Add(1) > limit {
		open.Add(-1)
		return nil, false
	}
	gauge.Inc()
	return func() {
		open.Add(-1)
		gauge.Dec()
	}, true
}

// failSnapshots answers those that wait for a commit.
func (b *backend) failSnapshots(err error) {
	for _, s := range b.snapshots {
		s.leave()
		s.request.fail(err)
	}
	b.snapshots = nil
}

// startSnapshot opens the snapshots whose writes are committed, and starts the next copy that is due.
func (b *backend) startSnapshot() {
	for len(b.snapshots) > 0 && b.filed.index >= b.snapshots[0].after && !b.viewEnded() {
		next := b.snapshots[0]
		b.snapshots = b.snapshots[1:]
		if err := b.openSnapshot(next); err != nil {
			next.leave()
			next.request.fail(fmt.Errorf("snapshot: %w", err))
		}
	}
	b.snapshotJobs = slices.DeleteFunc(b.snapshotJobs, func(j *snapshotJob) bool { return j.snapshot.closed.Load() })
	if len(b.snapshotJobs) > 0 {
		b.startSnapshotCopy()
	}
}

// startSnapshotCopy hands the first copy that is due and fits to the worker.
func (b *backend) startSnapshotCopy() {
	now, sizes, belowQuota := b.self.Now(), b.cfg.File.Sizes(), int64(math.MaxInt64)
	for _, j := range b.snapshotJobs {
		j.measure(sizes)
	}
	if b.snapshotting {
		return
	}
	if b.cfg.QuotaBytes > 0 {
		belowQuota = b.cfg.QuotaBytes - sizes.Total
	}
	i := slices.IndexFunc(b.snapshotJobs, func(j *snapshotJob) bool {
		return j.due(now, belowQuota) && j.fits(b.cfg.File, j.snapshot.size)
	})
	if i < 0 {
		if !b.self.Armed(timerSnapshots) {
			b.self.Arm(timerSnapshots, snapshotGrace, snapshotsDue{})
		}
		return
	}
	job, file, log, clock, pause := b.snapshotJobs[i], b.cfg.File, b.cfg.Logger, b.self.Now, b.cfg.pause
	b.snapshotJobs, b.snapshotting = slices.Delete(b.snapshotJobs, i, i+1), true
	b.startJob(jobCopySnapshot, func(ctx context.Context) backendMessage {
		if err := job.copy(file, pacer(ctx, clock, pause)); !job.request.Streamed {
			job.finish(err)
		} else if err != nil && !job.snapshot.closed.Load() {
			log.Warn().Err(err).Msg("a slow snapshot could not be copied; it goes on from its read transaction")
		}
		return snapshotDone{}
	})
}

// openSnapshot opens the transaction of a snapshot and queues its copy. A streamed snapshot is delivered at once.
func (b *backend) openSnapshot(w waitingSnapshot) error {
	view, err := b.cfg.File.View() // its own: a large database may take longer than viewAgeMax
	mustWrite("view", err)
	copyable, ok := view.(dbfile.Copyable)
	actors.Must(ok, "a view of type %T cannot be copied", view)
	image, err := copyable.Image()
	var info mvcc.SnapshotInfo
	if err == nil && w.request.ForPeer {
		info, err = mvcc.ReadSnapshotInfo(view)
	}
	if err != nil {
		view.Release()
		return err
	}
	now := b.self.Now
	s := &Snapshot{size: image.Size(), info: info, source: image, view: view, onClose: b.snapshotClosed(w)}
	b.snapshotJobs = append(b.snapshotJobs, &snapshotJob{request: w.request, snapshot: s, image: image, opened: now()})
	if w.request.Streamed {
		w.request.deliver(s)
	}
	return nil
}

// snapshotClosed returns what ends a snapshot's bookkeeping. Any goroutine may call that.
func (b *backend) snapshotClosed(w waitingSnapshot) func() {
	now, duration := b.self.Now, b.metrics.snapshot
	return func() {
		duration.Observe(now().Sub(w.request.began).Seconds())
		w.leave()
	}
}

// detachSnapshots follows a replacement of the database: the open snapshots go on reading the old one.
func (b *backend) detachSnapshots() {
	for _, j := range b.snapshotJobs {
		j.replaced = true
	}
}
