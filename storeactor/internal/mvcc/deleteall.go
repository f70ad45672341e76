package mvcc

import (
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// slab hands out small slices of one type, many of which share an allocation. What is taken from it is released when
// all of its chunk is, so it is for things that end together.
type slab[T any] struct {
	free  []T
	taken int
}

// take gives a zeroed slice of n items, which nobody can append to in place. Chunks double in size up to chunkMax.
func (s *slab[T]) take(n, chunkMax int) []T {
	if len(s.free) < n {
		s.free = make([]T, max(min(s.taken, chunkMax), n))
	}
	taken := s.free[:n:n]
	s.free, s.taken = s.free[n:], s.taken+n
	return taken
}

// bulkDeletion deletes the keys of one revision, during which nothing else is executed. The index cannot change during
// a walk, so a walk offers a few entries, and they are deleted before the next.
type bulkDeletion struct {
	doomed []*keyEntry
	copier entryCopier
}

// offer takes a lent entry that is alive, and reports whether the walk may go on.
func (b *bulkDeletion) offer(e *keyEntry) bool {
	b.doomed = append(b.doomed, b.copier.keep(e))
	return len(b.doomed) < bulkStepKeys
}

// expectDeletions makes space for so many events at once. A list that grew would leave several times its size behind.
func (w *writing) expectDeletions(keys int) {
	w.m.out.Events = slices.Grow(w.m.out.Events, keys)
}

// deleteOffered stores tombstones for the offered entries, which must be in ascending order. They lose their leases.
func (w *writing) deleteOffered(b *bulkDeletion) {
	if len(b.doomed) == 0 {
		return
	}
	size := 0
	for _, e := range b.doomed {
		size += codec.TombstoneSize(e.key, w.main)
	}
	first := proto.Version{Main: w.main, Sub: w.sub}
	run := make(tombstoneRun, 0, size)
	for _, e := range b.doomed {
		from := len(run)
		run = codec.AppendTombstone(run, e.key, w.main)
		w.deleteEntry(e, slices.Clip(run[from:]))
	}
	w.m.recordRun(first, run)
	b.doomed = b.doomed[:0]
}

// deleteEntry does all for one key but store its tombstone, which is encoded already.
func (w *writing) deleteEntry(e *keyEntry, tombstone []byte) {
	m := w.m
	v := w.next()
	event := proto.Event{Version: v, Kind: proto.EventDelete, KeyValue: tombstone}
	event.Previous, event.PreviousKeyValue = m.previous(e)
	kv := codec.KeyValue{Key: e.key}
	n := kv.Size()
	event.Key = tombstone[n-len(e.key) : n : n] // the record ends with its key
	m.cache.Retire(e.live.last())
	m.tree.SetDeleted(e, v)
	m.replacementBytes -= e.replacementBytes()
	m.leases.move(e.key, e.lease, 0)
	m.keys--
	m.counts.add(event.Key, v.Main, -1)
	m.tally.add(event.Key, true, tombstone[:n])
	m.out.Events = append(m.out.Events, event)
	m.out.DeletionBytes += deletionBytes(e.key)
	m.out.count(schema.TombstoneKeyBytes + n)
}
