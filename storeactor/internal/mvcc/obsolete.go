package mvcc

import (
	"troupe/proto"
)

// obsoleteKeys tells a compaction which entries of the index to visit. It has exactly one item for each key with
// history, that is with a replaced value or a tombstone, so it does not grow while the same keys are written again.
// Only the store uses it, and a start derives it from the index.
//
// An item takes more memory than its key does in the index, so deleting all keys would more than double a member's
// size. Once it lists a large part of the index, the queue is therefore dropped. The next compaction walks over all
// keys, which then costs little more than its own work, and fills the queue again.
type obsoleteKeys struct {
	index *keyTree
	queue sortedSet[obsoleteKey]
	// bytes is the size of the queue, which is kept in any case up to keptBytes.
	bytes, keptBytes int
	dropped          bool
	// copier holds the keys of packed entries, many to an allocation. A compaction frees all that were queued before its
	// revision, because a key that stays is copied again.
	copier *entryCopier
}

// obsoleteKey is a key whose entry no compaction below the revision due changes.
type obsoleteKey struct {
	due proto.Revision
	key []byte
}

const (
	// obsoleteDegree makes large nodes, so that a deletion of many keys allocates few.
	obsoleteDegree = 128
	// obsoleteKeyBytes is the size of an item without its key, in a node that is half full.
	obsoleteKeyBytes = 64
	// The queue is dropped when it exceeds both obsoleteKeptBytes and one key in walkedPerKey. A compaction walks over
	// that many keys in the time that it takes for one.
	obsoleteKeptBytes = 2 << 20
	walkedPerKey      = 16
)

func newObsoleteKeys(tree *keyTree) *obsoleteKeys {
	o := &obsoleteKeys{index: tree, keptBytes: obsoleteKeptBytes, copier: new(entryCopier)}
	o.queue = newSortedSet(obsoleteDegree, func(a, b obsoleteKey) bool {
		return a.due < b.due || a.due == b.due && string(a.key) < string(b.key)
	})
	tree.Ascend(nil, func(e *keyEntry) bool {
		o.add(e, 0)
		return !o.dropped
	})
	return o
}

// replacing is called before a put or a deletion at rev replaces an entry.
func (o *obsoleteKeys) replacing(e *keyEntry, rev proto.Revision) {
	if e.alive() && !e.hasHistory() {
		o.push(e, rev)
	}
}

// add queues an entry, if it has history, for a compaction at or above the revision from.
func (o *obsoleteKeys) add(e *keyEntry, from proto.Revision) {
	if e.hasHistory() {
		o.push(e, max(e.obsoleteFrom(), from))
	}
}

func (o *obsoleteKeys) push(e *keyEntry, due proto.Revision) {
	if o.dropped {
		return
	}
	// A walk meets the keys that were written since it began.
	if _, queued := o.queue.Load(obsoleteKey{due, o.copier.keepKey(e)}); queued {
		return
	}
	o.bytes += obsoleteKeyBytes + len(e.key)
	if o.bytes > o.keptBytes && o.queue.Len() > o.index.Len()/walkedPerKey {
		o.queue.Clear()
		o.bytes = 0
		o.dropped = true
	}
}

// due reports whether a compaction at rev has a queued key left to visit.
func (o *obsoleteKeys) due(rev proto.Revision) bool {
	first, ok := o.queue.Min()
	return ok && first.due <= rev
}

// take removes the key that is due first.
func (o *obsoleteKeys) take() []byte {
	first, _ := o.queue.PopMin()
	o.bytes -= obsoleteKeyBytes + len(first.key)
	return first.key
}

// hasHistory reports whether the entry holds more than the current value.
func (e *keyEntry) hasHistory() bool { return len(e.closed) > 0 || len(e.live.versions) > 1 }

// obsoleteFrom returns a revision below which no compaction changes an entry with history.
func (e *keyEntry) obsoleteFrom() proto.Revision {
	oldest := e.generation(0).versions
	return oldest[min(1, len(oldest)-1)].Main
}
