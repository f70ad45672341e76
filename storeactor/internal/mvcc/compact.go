package mvcc

import (
	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// compaction is one compaction on its way: answered logically at once, then the index is compacted in steps between
// turns, then the backend deletes what the index no longer has. One is worked on at a time, in order.
//
// Until the index is compacted it says more than it has to, which no reader can notice: reads below the compact
// revision are refused by the revision, and at or above it the index answers the same before, during and after. Views
// opened before go on with the tree and the file handle they have.
type compaction struct {
	revision proto.Revision
	// removed is what the steps so far have dropped from the index.
	removed Removed
	// walkFrom is the next key to visit.
	walkFrom []byte
	// sent says that the backend has been asked to delete.
	sent bool
	// done is closed when the deletions are finished and the sizes after them are published.
	done chan struct{}
}

// compact executes a compaction request.
func (m *Machine) compact(rev proto.Revision) (*proto.Result, error) {
	switch {
	case rev <= m.compacted:
		return nil, schema.ErrCompacted
	case rev > m.revision:
		return nil, schema.ErrFutureRevision
	}
	if !m.out.Compacted {
		m.out.compactedBefore = m.compacted
	}
	m.compacted = rev
	m.out.Compacted = true
	m.out.Tally.Ranges++ // etcd reads a key to learn the revision
	m.out.put(proto.BucketMeta, schema.MetaScheduled, schema.AppendVersionKey(nil, proto.Version{Main: rev}))
	c := m.schedule(rev)
	return &proto.Result{Revision: m.revision, Done: c.done}, nil
}

// Uncompacted returns the revision of the last compaction since TakeOutput, and a view that still has the history that
// those compactions remove. The view is nil if there was none. Call it before CompactStep, which begins to remove it.
func (m *Machine) Uncompacted() (proto.Revision, *View) {
	if !m.out.Compacted {
		return 0, nil
	}
	s := m.State()
	s.Compacted = m.out.compactedBefore
	if !Retain(s) {
		return 0, nil
	}
	return m.compacted, NewView(s)
}

// schedule queues a compaction. One that waits behind the one being worked on is not done for itself when a later one
// comes: that deletes all it would have deleted. So two are the most, however fast clients ask.
func (m *Machine) schedule(rev proto.Revision) *compaction {
	if n := len(m.compactions); n >= CompactionsQueuedMax {
		last := m.compactions[n-1]
		last.revision = rev
		return last
	}
	c := &compaction{revision: rev, removed: NewRemoved(nil), done: make(chan struct{})}
	m.compactions = append(m.compactions, c)
	return c
}

// lastCompaction returns the done channel of the last compaction that is under way, or nil.
func (m *Machine) lastCompaction() <-chan struct{} {
	if n := len(m.compactions); n > 0 {
		return m.compactions[n-1].done
	}
	return nil
}

// Compacting reports whether a compaction is under way, in the index or in the file.
func (m *Machine) Compacting() bool { return len(m.compactions) > 0 }

// AppendUnfinished appends the done channels of the compactions under way.
func (m *Machine) AppendUnfinished(done []chan struct{}) []chan struct{} {
	for _, c := range m.compactions {
		done = append(done, c.done)
	}
	return done
}

// CompactionDue reports whether there is a step to do.
func (m *Machine) CompactionDue() bool { return len(m.compactions) > 0 && !m.compactions[0].sent }

// CompactStep compacts the next entries that have something to drop. It ends after about that many keys; dropping
// versionsPerKey versions counts as one more. After the last entry it returns the request for the backend.
func (m *Machine) CompactStep(keys int) *CompactFile {
	c := m.compactions[0]
	dropped, more := m.compactWalked(c, keys)
	c.removed.add(dropped)
	if more {
		return nil
	}
	c.sent = true
	m.tally.queueStale()
	return &CompactFile{Revision: c.revision, Removed: c.removed}
}

// walkedPerKey is how many keys a compaction passes in the time that it takes to compact one.
const walkedPerKey = 16

// compactWalked first lists the keys of its step, because the index cannot change during a walk.
func (m *Machine) compactWalked(c *compaction, keys int) (dropped []proto.Version, more bool) {
	var due [][]byte
	var copier entryCopier
	walked := 0
	m.tree.Ascend(c.walkFrom, func(e *keyEntry) bool {
		more = len(due)+walked/walkedPerKey >= keys
		walked++
		switch {
		case more:
			c.walkFrom = copier.keepKey(e)
		case e.hasHistory() && e.obsoleteFrom() <= c.revision:
			due = append(due, copier.keepKey(e))
		}
		return !more
	})
	for n, key := range due {
		if n+len(dropped)/versionsPerKey >= keys {
			c.walkFrom = key
			return dropped, true
		}
		dropped = m.compactEntry(m.peek(key), c.revision, dropped)
	}
	return dropped, more
}

// hasHistory reports whether the entry holds more than the current value.
func (e *keyEntry) hasHistory() bool { return len(e.closed) > 0 || len(e.live.versions) > 1 }

// obsoleteFrom returns a revision below which no compaction changes an entry with history.
func (e *keyEntry) obsoleteFrom() proto.Revision {
	oldest := e.generation(0).versions
	return oldest[min(1, len(oldest)-1)].Main
}

// compactEntry replaces an entry by what a compaction at rev leaves of it, and appends the versions that it drops.
func (m *Machine) compactEntry(e *keyEntry, rev proto.Revision, dropped []proto.Version) []proto.Version {
	after := e.compacted(rev)
	e.eachAfter(proto.Version{}, func(v proto.Version, _ versionKind) bool {
		if after == nil || !after.has(v) {
			dropped = append(dropped, v)
		}
		return v.Main <= rev
	})
	if after != e {
		m.tally.compacted(e.key)
		m.replacementBytes += after.replacementBytes() - e.replacementBytes()
	}
	switch {
	case after == e:
	case after == nil:
		m.tree.Delete(e.key)
	default:
		m.tree.Set(after)
	}
	return dropped
}

// CompactedPhysically takes the backend's report and lets the next compaction begin. The caller closes done.
func (m *Machine) CompactedPhysically(rev proto.Revision) (done chan struct{}) {
	actors.Must(len(m.compactions) > 0 && m.compactions[0].sent && m.compactions[0].revision == rev,
		"the backend reports a compaction at %d that is not under way", rev)
	done = m.compactions[0].done
	m.compactions[0] = nil
	m.compactions = m.compactions[1:]
	return done
}

// Checkpointed takes a checkpoint: the new handle, and with it the right to forget what the file has. The old handle
// is to be released after the next state is published.
func (m *Machine) Checkpointed(
	index proto.Index, revision proto.Revision, view dbfile.FileView, sizes dbfile.FileSizes,
) (old dbfile.FileView) {
	old = m.file
	m.file, m.sizes = view, sizes
	m.storedRevision = revision
	m.recent.trim(revision)
	m.credit.settle(index)
	return old
}

// CompactFile asks the backend to delete the records of the removed versions, in small steps, and then to store the
// finished revision. Sent by store to backend when the index has been compacted; several are done one after the other.
// The deletions start only after the transaction that stored the scheduled revision, which came in an earlier
// backend.Write. Nothing but backend.CompactedPhysically comes back.
type CompactFile struct {
	Revision proto.Revision
	// Removed belongs to the backend, which empties it.
	Removed Removed
}
