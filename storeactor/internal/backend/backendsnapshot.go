package backend

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
)

// The values of SnapshotFile.claim. They settle the race between the backend, which responds to a snapshot request,
// and a caller that stops waiting.
const (
	claimOpen int32 = iota
	claimAnswered
	claimAbandoned
)

// Abandon marks the request as abandoned by its caller, so that the backend closes the snapshot instead of delivering
// it. It returns false if the backend has already responded, and the caller must then take the response.
func (m *SnapshotFile) Abandon() bool { return m.claim.CompareAndSwap(claimOpen, claimAbandoned) }

// abandoned reports whether the caller has stopped waiting.
func (m *SnapshotFile) abandoned() bool { return m.claim.Load() == claimAbandoned }

// deliver responds with s, or closes s if the caller has stopped waiting.
func (m *SnapshotFile) deliver(s *Snapshot) {
	if m.claim.CompareAndSwap(claimOpen, claimAnswered) {
		m.Reply.Send(s)
		return
	}
	m.Reply.Fail(errors.Join(errSnapshotAbandoned, s.Close()))
}

// Abort fails the request with err.
func (m *SnapshotFile) Abort(err error) {
	m.claim.CompareAndSwap(claimOpen, claimAnswered)
	m.Reply.Fail(err)
}

// errSnapshotAbandoned ends the work on a snapshot whose caller has stopped waiting. No caller sees it.
var errSnapshotAbandoned = errors.New("storeactor: nobody waits for the snapshot")

// snapshotter serves snapshot requests. It opens each snapshot once the writes that were sent before the request are
// committed (see extend for the exception on a full disk). It copies at most one snapshot at a time to a temporary
// file.
type snapshotter struct {
	part
	waiting   []waitingSnapshot // requests that wait for a commit
	pinning   []*snapshotJob    // snapshots that hold a read transaction and have not been copied
	copying   bool              // a job is copying a snapshot
	extending int               // jobs that add uncommitted writes to a snapshot
	// slots and peerSlots count the open snapshots against SnapshotsOpenMax and PeerSnapshotsMax. They are atomic
	// because any goroutine may close a snapshot.
	slots, peerSlots atomic.Int64
}

func (s *snapshotter) busy() bool      { return s.copying || s.extending > 0 }
func (s *snapshotter) copyEnded()      { s.copying = false }
func (s *snapshotter) extensionEnded() { s.extending-- }

// waitingSnapshot is a snapshot request that waits until the database holds the index after.
type waitingSnapshot struct {
	request *SnapshotFile
	after   proto.Index
	leave   func() // releases the request's slot
}

func (w waitingSnapshot) fail(err error) {
	w.leave()
	w.request.Abort(err)
}

// admit queues a snapshot request until all writes that were sent before it are committed.
func (s *snapshotter) admit(m *SnapshotFile) {
	if s.b.stopping {
		m.Abort(actors.ErrStopped)
		return
	}
	leave, ok := s.takeSlot(m)
	if !ok {
		m.Abort(ErrSnapshotsOpen)
		return
	}
	m.began = s.self.Now()
	s.waiting = append(s.waiting, waitingSnapshot{request: m, after: s.b.core.want(), leave: leave})
}

// takeSlot reserves a slot, if one is free. Followers and backups have separate slots.
func (s *snapshotter) takeSlot(m *SnapshotFile) (release func(), ok bool) {
	open, limit, gauge := &s.slots, int64(SnapshotsOpenMax), s.metrics.snapshotsOpen
	if m.ForPeer {
		open, limit = &s.peerSlots, PeerSnapshotsMax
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

// failWaiting fails the snapshot requests that wait for a commit.
func (s *snapshotter) failWaiting(err error) {
	for _, w := range s.waiting {
		w.fail(err)
	}
	s.waiting = nil
}

// stop fails all snapshots, except those that a job is working on and those that have already been copied.
func (s *snapshotter) stop() {
	s.failWaiting(actors.ErrStopped)
	for _, j := range s.pinning {
		j.finish(actors.ErrStopped)
	}
}

// advance opens the snapshots whose writes are committed, and starts the next copy that is due.
func (s *snapshotter) advance() {
	for len(s.waiting) > 0 && s.b.filed.index >= s.waiting[0].after && !s.b.viewEnded() {
		next := s.waiting[0]
		s.waiting = s.waiting[1:]
		if err := s.open(next); err != nil {
			next.fail(fmt.Errorf("snapshot: %w", err))
		}
	}
	s.pinning = slices.DeleteFunc(s.pinning, func(j *snapshotJob) bool { return j.snapshot.closed.Load() })
	if len(s.pinning) > 0 {
		s.startCopy()
	}
}

// startCopy starts copying the first snapshot whose copy is due and fits on the disk, unless a copy is running.
func (s *snapshotter) startCopy() {
	now, sizes, belowQuota := s.self.Now(), s.cfg.File.Sizes(), int64(math.MaxInt64)
	for _, j := range s.pinning {
		j.measure(sizes)
	}
	if s.copying {
		return
	}
	if s.cfg.QuotaBytes > 0 {
		belowQuota = s.cfg.QuotaBytes - sizes.Total
	}
	i := slices.IndexFunc(s.pinning, func(j *snapshotJob) bool {
		return j.due(now, belowQuota) && j.fits(s.cfg.File, j.snapshot.size)
	})
	if i < 0 {
		if !s.self.Armed(timerSnapshots) {
			s.self.Arm(timerSnapshots, snapshotGrace, turnDue{})
		}
		return
	}
	job, file, log, pacer := s.pinning[i], s.cfg.File, s.cfg.Logger, s.pacer
	s.pinning, s.copying = slices.Delete(s.pinning, i, i+1), true
	s.b.startJob(jobCopySnapshot, func(ctx context.Context) backendMessage {
		if err := job.copy(file, pacer(ctx)); !job.request.Streamed {
			job.finish(err)
		} else if err != nil && !job.snapshot.closed.Load() {
			log.Warn().Err(err).Msg("a slow snapshot could not be copied; it goes on from its read transaction")
		}
		return snapshotDone{}
	})
}

// open opens the transaction of a snapshot and queues its copy. A streamed snapshot is delivered at once.
func (s *snapshotter) open(w waitingSnapshot) error {
	view, err := s.cfg.File.View() // a separate view, because a large database may take longer than viewAgeMax
	if err != nil {
		return err
	}
	copyable, ok := view.(dbfile.Copyable)
	actors.Must(ok, "a view of type %T cannot be copied", view)
	image, err := copyable.Image()
	var info dbread.SnapshotInfo
	if err == nil && w.request.ForPeer {
		info, err = dbread.ReadSnapshotInfo(view)
	}
	if err != nil {
		view.Release()
		return err
	}
	snapshot := newSnapshot(view, image, s.onClose(w))
	snapshot.info = info
	s.pinning = append(s.pinning, &snapshotJob{request: w.request, snapshot: snapshot, image: image, opened: s.self.Now()})
	if w.request.Streamed {
		w.request.deliver(snapshot)
	}
	return nil
}

// onClose returns the function that records a snapshot's duration and releases its slot. Any goroutine may call that
// function.
func (s *snapshotter) onClose(w waitingSnapshot) func() {
	now, duration := s.self.Now, s.metrics.snapshot
	return func() {
		duration.Observe(now().Sub(w.request.began).Seconds())
		w.leave()
	}
}

// detach records that the database has been replaced. The open snapshots keep reading the old database.
func (s *snapshotter) detach() {
	for _, j := range s.pinning {
		j.replaced = true
	}
}
