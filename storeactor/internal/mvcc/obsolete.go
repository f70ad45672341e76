package mvcc

import (
	"slices"

	"github.com/tidwall/btree"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// obsoleteKeys tells a compaction which entries of the index to visit. It has exactly one item for each key with
// history, that is with a replaced value or a tombstone, so it does not grow while the same keys are written again.
// Only the store uses it, and a start derives it from the index.
type obsoleteKeys struct {
	queue *btree.BTreeG[obsoleteKey]
	// copier holds the keys of packed entries, many to an allocation. A compaction frees all that were queued before its
	// revision, because a key that stays is copied again.
	copier *entryCopier
}

// obsoleteKey is a key whose entry no compaction below the revision due changes.
type obsoleteKey struct {
	due proto.Revision
	key []byte
}

// obsoleteDegree makes large nodes, so that a deletion of many keys allocates few.
const obsoleteDegree = 128

func newObsoleteKeys(tree *keyTree) obsoleteKeys {
	o := obsoleteKeys{copier: new(entryCopier), queue: btree.NewBTreeGOptions(func(a, b obsoleteKey) bool {
		return a.due < b.due || a.due == b.due && string(a.key) < string(b.key)
	}, btree.Options{Degree: obsoleteDegree, NoLocks: true})}
	tree.Ascend(nil, func(e *keyEntry) bool {
		o.add(e, 0)
		return true
	})
	return o
}

// replacing is called before a put at rev replaces an entry.
func (o obsoleteKeys) replacing(e *keyEntry, rev proto.Revision) {
	if e.alive() && !e.hasHistory() {
		o.queue.Load(obsoleteKey{rev, o.copier.keepKey(e)})
	}
}

// deleting is replacing for a caller that has a copy of the key which lasts until the compaction anyway.
func (o obsoleteKeys) deleting(e *keyEntry, key []byte, rev proto.Revision) {
	if !e.hasHistory() {
		o.queue.Load(obsoleteKey{rev, key})
	}
}

// add queues an entry that is not in the queue, if it has history, for a compaction at or above the revision from.
func (o obsoleteKeys) add(e *keyEntry, from proto.Revision) {
	if e.hasHistory() {
		o.queue.Set(obsoleteKey{max(e.obsoleteFrom(), from), o.copier.keepKey(e)})
	}
}

// due reports whether a compaction at rev has a key left to visit.
func (o obsoleteKeys) due(rev proto.Revision) bool {
	first, ok := o.queue.Min()
	return ok && first.due <= rev
}

// take removes the key that is due first.
func (o obsoleteKeys) take() []byte {
	first, _ := o.queue.PopMin()
	return first.key
}

// hasHistory reports whether the entry holds more than the current value.
func (e *keyEntry) hasHistory() bool { return len(e.closed) > 0 || len(e.live.versions) > 1 }

// obsoleteFrom returns a revision below which no compaction changes an entry with history.
func (e *keyEntry) obsoleteFrom() proto.Revision {
	oldest := e.generation(0).versions
	return oldest[min(1, len(oldest)-1)].Main
}

// Removed is the set of versions that a compaction dropped from the index. It is collected key by key and taken in
// ascending order. Merging sorted runs spreads the sorting over the steps of both actors, however large the set is.
type Removed struct {
	runs *btree.BTreeG[[]proto.Version] // none is empty
}

// NewRemoved returns a set of the given versions, and keeps the slice.
func NewRemoved(versions []proto.Version) Removed {
	r := Removed{btree.NewBTreeGOptions(func(a, b []proto.Version) bool { return a[0].Less(b[0]) },
		btree.Options{NoLocks: true})}
	r.add(versions)
	return r
}

func (r Removed) add(run []proto.Version) {
	if len(run) == 0 {
		return
	}
	slices.SortFunc(run, schema.CompareVersions)
	r.runs.Set(run)
}

// First returns the lowest version, or false if the set is empty.
func (r Removed) First() (proto.Version, bool) {
	run, ok := r.runs.Min()
	if !ok {
		return proto.Version{}, false
	}
	return run[0], true
}

// DropFirst removes the lowest version.
func (r Removed) DropFirst() {
	if run, _ := r.runs.PopMin(); len(run) > 1 {
		r.runs.Set(run[1:])
	}
}
