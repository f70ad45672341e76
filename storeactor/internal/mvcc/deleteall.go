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

// bulkDeletion deletes the keys of one revision, during which nothing else is executed. Deleting one key takes half a
// dozen small allocations; here they are shared.
type bulkDeletion struct {
	entries     slab[keyEntry]
	generations slab[generation]
	versions    slab[proto.Version]
	bytes       slab[byte]
}

// deleteAll stores tombstones for entries of the index, all alive, in ascending order. They lose their leases.
func (w *writing) deleteAll(doomed []*keyEntry) {
	m := w.m
	var b bulkDeletion
	m.out.Events = slices.Grow(m.out.Events, len(doomed))
	m.out.Writes = slices.Grow(m.out.Writes, len(doomed))
	for _, e := range doomed {
		v := w.next()
		event := proto.Event{Version: v, Kind: proto.EventDelete, Key: e.key}
		event.Previous, event.PreviousKeyValue = m.previous(e, v.Main)
		kv := codec.KeyValue{Key: e.key}
		n := kv.Size()
		buffer := b.bytes.take(codec.TombstoneSize(e.key, v.Main), bulkChunkBytes)
		event.KeyValue = codec.AppendTombstone(buffer[:0], e.key, v.Main)
		m.obsolete.replacing(e, v.Main)
		m.cache.Retire(e.live.last())
		m.tree.Set(b.withTombstone(e, v))
		m.leases.move(e.key, e.lease, 0)
		m.keys--
		m.counts.add(e.key, v.Main, -1)
		m.record(v, true, event.KeyValue[:n:n], event)
	}
}

// withTombstone is keyEntry.withTombstone with the memory of the bulk.
func (b *bulkDeletion) withTombstone(e *keyEntry, v proto.Version) *keyEntry {
	n := &b.entries.take(1, bulkChunkKeys)[0]
	n.key, n.closed = e.key, e.closed
	g := e.live
	if old := g.versions; cap(old) == len(old) && len(old) < bulkVersionsMax {
		g.versions = b.versions.take(len(old)+1, 2*bulkChunkKeys)[:len(old)]
		copy(g.versions, old)
	}
	g.versions = append(g.versions, v)
	g.number++
	if cap(n.closed) == 0 {
		n.closed = b.generations.take(1, bulkChunkKeys)[:0]
	}
	n.closed = append(n.closed, g)
	return n
}
