package backend

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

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
	if b.finishing != nil {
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
	if b.snapshotting || len(b.snapshotJobs) == 0 {
		return
	}
	now := b.self.Now()
	i := slices.IndexFunc(b.snapshotJobs, func(j *snapshotJob) bool { return j.due(now) })
	if i < 0 {
		if !b.snapshotTimer {
			b.snapshotTimer = true
			b.self.After(snapshotGrace, snapshotsDue{})
		}
		return
	}
	job, file, ref := b.snapshotJobs[i], b.cfg.File, b.self.Ref()
	pause := newRest(b.abandon, b.self.Now, b.cfg.Rest)
	b.snapshotJobs, b.snapshotting = slices.Delete(b.snapshotJobs, i, i+1), true
	b.cfg.Work(func() {
		job.finish(job.copy(file, pause))
		tellSelf(ref, snapshotDone{})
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
	now, duration := b.self.Now, b.metrics.snapshot
	s := &Snapshot{size: image.Size(), info: info, source: image, view: view, onClose: func() {
		duration.Observe(now().Sub(w.request.began).Seconds())
		w.leave()
	}}
	b.snapshotJobs = append(b.snapshotJobs, &snapshotJob{request: w.request, snapshot: s, image: image, opened: now()})
	if w.request.Streamed {
		w.request.deliver(s)
	}
	return nil
}

// snapshotJob moves a snapshot from its transaction to a temporary file.
type snapshotJob struct {
	request  *SnapshotFile
	snapshot *Snapshot
	image    io.Reader // fails once the snapshot is closed
	opened   time.Time
}

// due reports whether the copy has to be made. The reader of a streamed snapshot postpones it with every byte read.
func (j *snapshotJob) due(now time.Time) bool {
	read := min(j.snapshot.read.Load(), j.snapshot.size)
	return !j.request.Streamed || float64(read) <= (now.Sub(j.opened)-snapshotGrace).Seconds()*snapshotRateMin
}

func (j *snapshotJob) copy(file dbfile.File, pause *rest) error {
	scratch, err := file.Scratch()
	if err != nil {
		return err
	}
	if err := j.write(scratch, pause); err != nil {
		return errors.Join(err, scratch.Close())
	}
	return j.snapshot.switchTo(scratch)
}

// write syncs and pauses between batches, so that the WAL gets its turn at the disk.
func (j *snapshotJob) write(to dbfile.Scratch, pause *rest) error {
	for left := j.snapshot.size; !j.request.abandoned(); {
		n, err := io.CopyN(to, j.image, min(left, snapshotBatchBytes))
		if left -= n; err != nil || left == 0 {
			return err
		}
		if err := to.Flush(); err != nil {
			return err
		}
		if err := pause.rest(); err != nil {
			return err
		}
	}
	return errSnapshotAbandoned
}

// finish reports the outcome of the copy to the waiting caller, or to the reader of a streamed snapshot.
func (j *snapshotJob) finish(err error) {
	switch {
	case err != nil && j.request.Streamed:
		_ = j.snapshot.fail(fmt.Errorf("snapshot: %w", err)) // it has no file to close
	case err != nil:
		j.request.fail(errors.Join(fmt.Errorf("snapshot: %w", err), j.snapshot.Close()))
	case !j.request.Streamed:
		j.request.deliver(j.snapshot)
	}
}
