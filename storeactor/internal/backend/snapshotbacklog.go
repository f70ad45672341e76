package backend

import (
	"context"
	"fmt"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// extendWaiting answers the snapshots that wait for a commit which found the disk full.
func (s *snapshotter) extendWaiting() {
	for _, w := range s.waiting {
		s.extend(w)
	}
	s.waiting = nil
}

// extend answers a snapshot whose writes wait for a full disk. A job adds them to the database's image
// in memory. The WAL need not confirm them: they are committed entries, and this member never starts from the result.
func (s *snapshotter) extend(w waitingSnapshot) {
	view, err := s.cfg.File.View()
	if err != nil { // a shutdown that timed out has closed the database
		w.fail(err)
		return
	}
	fail := func(err error) {
		view.Release()
		w.fail(err)
	}
	extendable, ok := view.(dbfile.Extendable)
	if !ok || !w.request.Download {
		fail(dbfile.ErrDiskFull)
		return
	}
	writes, onClose := s.b.disk.backlog(), s.onClose(w)
	s.extending++
	s.b.startJob(jobExtendSnapshot, func(context.Context) backendMessage {
		image, err := extendable.ImageWith(writes)
		if err != nil {
			fail(fmt.Errorf("%w, and the latest writes could not be added to the snapshot: %w", dbfile.ErrDiskFull, err))
			return snapshotExtended{}
		}
		snapshot := newSnapshot(view, image, onClose)
		snapshot.extended = true
		w.request.deliver(snapshot)
		return snapshotExtended{}
	})
}

// backlog returns what one commit of all admitted writes would write. A commit is stuck.
func (f *diskFull) backlog() (writes []proto.BucketWrite) {
	plan := f.stuck.plan
	if core := f.b.core; len(core.waiting) > 0 { // a copy, so nothing counts as taken
		plan = plan.then(core.takeThrough(core.last()))
	}
	if plan == nil {
		return nil
	}
	for _, w := range plan.writes {
		writes = slices.AppendSeq(writes, mvcc.Records(w.Batch))
	}
	return append(writes, plan.metaWrites()...)
}
