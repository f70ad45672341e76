package backend

import (
	"context"
	"fmt"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// extendWaiting serves the snapshot requests that wait for a commit that has failed because the disk is full.
func (s *snapshotter) extendWaiting() {
	for _, w := range s.waiting {
		s.extend(w)
	}
	s.waiting = nil
}

// extend serves a snapshot request whose preceding writes cannot be committed because the disk is full. A job adds
// those writes to the snapshot in memory. The WAL need not confirm first that the writes are durable, because they are
// committed raft entries, and this member never starts from the result. Only a client's download (Download is set) is
// served, and any other request fails with ErrDiskFull.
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

// backlog returns the records that a single commit of all accepted but uncommitted writes would write. f.stuck must
// not be nil.
func (f *diskFull) backlog() (writes []proto.BucketWrite) {
	plan := f.stuck.plan
	if core := f.b.core; len(core.waiting) > 0 { // a copy, so takeThrough leaves f.b.core unchanged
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
