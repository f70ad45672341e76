package mvcc

import (
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
)

// slab hands out small slices of one type, many of which share an allocation. What is taken from it is released when
// all of its chunk is, so it is for things that end together, like the tombstones of one revision: the next compaction
// drops them all.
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
	bytes  slab[byte]
}

// offer takes a lent entry that is alive, and reports whether the walk may go on.
func (b *bulkDeletion) offer(e *keyEntry) bool {
	b.doomed = append(b.doomed, b.copier.keep(e))
	return len(b.doomed) < bulkStepKeys
}

// expectDeletions makes space for so many changes at once. Lists that grew would leave several times their size behind.
func (w *writing) expectDeletions(keys int) {
	out := &w.m.out
	out.Events = slices.Grow(out.Events, keys)
	out.Writes = slices.Grow(out.Writes, keys+1) // a revocation also deletes its lease
}

// deleteOffered stores tombstones for the offered entries, which must be in ascending order. They lose their leases.
func (w *writing) deleteOffered(b *bulkDeletion) {
	m := w.m
	for _, e := range b.doomed {
		v := w.next()
		event := proto.Event{Version: v, Kind: proto.EventDelete}
		event.Previous, event.PreviousKeyValue = m.previous(e, v.Main)
		kv := codec.KeyValue{Key: e.key}
		n := kv.Size()
		buffer := b.bytes.take(codec.TombstoneSize(e.key, v.Main), bulkChunkBytes)
		event.KeyValue = codec.AppendTombstone(buffer[:0], e.key, v.Main)
		event.Key = event.KeyValue[n-len(e.key) : n : n] // the record ends with its key
		m.obsolete.deleting(e, event.Key, v.Main)
		m.cache.Retire(e.live.last())
		m.tree.SetDeleted(e, v)
		m.leases.move(e.key, e.lease, 0)
		m.keys--
		m.counts.add(event.Key, v.Main, -1)
		m.record(v, true, event.KeyValue[:n:n], event)
	}
	b.doomed = b.doomed[:0]
}
