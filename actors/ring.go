package actors

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// ringEntryBytes is the fixed overhead that each entry counts against the memory limit of its RingSet.
const ringEntryBytes = 192

// RingSet delivers values to many consumers within one memory limit, however slow the consumers are. It is for values
// that a consumer can read again from a source, such as a database.
//
// A producer appends each value once to a Ring, and never waits. Each consumer has a Reader, with one Cursor for each
// ring that it follows. An entry is freed when every cursor has passed it.
//
// A cursor loses its unread entries ("falls off" its ring) if it gets a further entry while its reader's backlog is at
// the bound per reader, if the set is full and evicts an entry that the cursor has not read, or if Cursor.Drop is
// called. The cursor then keeps only its position. The consumer reads the source from that position on, and rejoins the
// ring when it has caught up.
//
// V is the type of the values. T is the type of the tag by which a consumer identifies a cursor. One mutex guards the
// set with its rings, readers and cursors, so all their methods are safe for concurrent use.
type RingSet[V, T any] struct {
	// bytesMax is the memory limit, and held is a copy of stats.Bytes. Both are atomic, so that SetLimit can skip the
	// mutex when there is nothing to evict.
	bytesMax, held atomic.Int64

	mu             sync.Mutex
	readerBound    Bound
	oldest, newest *ringEntry[V, T]
	stats          RingStats
	woken          []*Reader[V, T] // readers that unlockAndWake will wake
	lagged         []func()        // callbacks of Reader.LagsOrNotify that unlockAndWake will call
}

// RingStats describes a RingSet.
type RingStats struct {
	// Bytes is the size of all entries, each counted once.
	Bytes int64
	// Items sums Entry.Items over the unread entries of every cursor.
	Items int64
	// Behind is the number of cursors that must read from the source, because their ring lacks their next position.
	Behind int
	// Resyncs counts how often a cursor lost its unread entries (fell off its ring) or reached a gap that the producer
	// has missed.
	Resyncs uint64
}

// NewRingSet returns an empty set whose entries may take at most the given number of bytes. A single entry is accepted
// even if it is larger. perReader bounds each reader's unread entries, but the size of the reader's largest entry is
// not counted. A cursor with nothing to read always gets the next entry, even if its reader is at that bound.
func NewRingSet[V, T any](bytes int64, perReader Bound) *RingSet[V, T] {
	s := &RingSet[V, T]{readerBound: perReader}
	s.bytesMax.Store(bytes)
	return s
}

// Limit returns the bound of the set in bytes.
func (s *RingSet[V, T]) Limit() int64 { return s.bytesMax.Load() }

// SetLimit changes the set's memory limit, evicts the oldest entries until the rest fit, and returns the size of the
// remaining entries. Unlike Ring.Append, it also evicts a single entry that exceeds the limit. It takes no lock if all
// entries fit.
func (s *RingSet[V, T]) SetLimit(bytes int64) (held int64) {
	s.bytesMax.Store(bytes)
	if held = s.held.Load(); held <= bytes {
		return held
	}
	s.mu.Lock()
	defer s.unlockAndWake()
	s.evictTo(bytes)
	return s.stats.Bytes
}

func (s *RingSet[V, T]) evictTo(bytes int64) {
	for s.oldest != nil && s.stats.Bytes > bytes {
		s.oldest.ring.evict()
	}
}

// Stats returns the current totals.
func (s *RingSet[V, T]) Stats() RingStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// wakesPerYield is how many readers a producer wakes before it yields the processor, which keeps Go's run queue short.
// If one event woke 100,000 readers at once, raft's heartbeats would wait behind all of them, for longer than an
// election timeout.
const wakesPerYield = 512

func (s *RingSet[V, T]) unlockAndWake() {
	woken, lagged := s.woken, s.lagged
	s.woken, s.lagged = nil, nil
	s.mu.Unlock()
	for i, r := range woken {
		r.Wake()
		if (i+1)%wakesPerYield == 0 {
			runtime.Gosched()
		}
	}
	for i, notify := range lagged {
		notify()
		if (i+1)%wakesPerYield == 0 {
			runtime.Gosched()
		}
	}
}

// Entry is one value in a Ring. It covers the positions First to Last of the source that the values come from, for
// example a range of revisions of a database. Positions increase from entry to entry. If positions are skipped between
// two entries, the source has nothing for this ring at those positions.
type Entry[V any] struct {
	Value       V
	First, Last int64
	// Bytes is the value's size, which counts against the limits of the set and of each reader. Items is used only for
	// RingStats.Items.
	Bytes, Items int64
	// Overhead is the memory that the value takes in addition to Bytes. It counts against the set's memory limit, but
	// not against a reader's bound.
	Overhead int64
}

// memory returns the bytes that the entry counts against the memory limit of its RingSet.
func (e *Entry[V]) memory() int64 { return e.Bytes + e.Overhead + ringEntryBytes }

type ringEntry[V, T any] struct {
	Entry[V]
	gap          bool
	cursors      int        // number of cursors whose next entry is this one
	offset       ringOffset // the ring's running totals before this entry
	ring         *Ring[V, T]
	next         *ringEntry[V, T] // next entry in the same ring
	older, newer *ringEntry[V, T] // neighbours in the set's list of all entries, by age
}

// ringOffset has running totals over all entries that were ever appended to a ring. The difference of two offsets is
// the size of a cursor's backlog, so a cursor can drop its backlog in constant time.
type ringOffset struct{ entries, bytes, items int64 }

// Ring is one producer's sequence of entries. It is a linked list and not a circular buffer, so an empty ring takes no
// memory for entries.
type Ring[V, T any] struct {
	set        *RingSet[V, T]
	head, tail *ringEntry[V, T]
	joined     []*Cursor[V, T]
	last       int64 // the highest position appended or skipped
	lastMissed int64 // the highest position of a gap
	end        ringOffset
}

// NewRing returns an empty ring for the values that follow the position after.
func (s *RingSet[V, T]) NewRing(after int64) *Ring[V, T] { return &Ring[V, T]{set: s, last: after} }

// Add attaches a new cursor to the ring, and marks the cursor as ready for its Reader. A closed cursor is ignored.
func (r *Ring[V, T]) Add(c *Cursor[V, T]) {
	r.set.mu.Lock()
	defer r.set.unlockAndWake()
	if !c.closed {
		c.ring = r
		c.settle()
		c.notify()
	}
}

// Skip lets a producer avoid building an entry that nobody would read. If the ring keeps entries for no consumer,
// because it has none or all are catching up from the source, Skip advances the ring to the position last and returns
// true. Otherwise it does nothing and returns false.
func (r *Ring[V, T]) Skip(last int64) bool {
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	if len(r.joined) > 0 {
		return false
	}
	r.last = max(r.last, last)
	return true
}

// Append adds an entry and wakes the readers that had nothing to read.
func (r *Ring[V, T]) Append(e Entry[V]) { r.append(&ringEntry[V, T]{Entry: e}) }

// AppendIfFree is like Append, but appends e only if it fits in the set without evicting another entry. It reports
// whether it appended e.
func (r *Ring[V, T]) AppendIfFree(e Entry[V]) bool {
	s := r.set
	s.mu.Lock()
	defer s.unlockAndWake()
	if s.stats.Bytes+e.memory() > s.Limit() {
		return false
	}
	r.deliver(&ringEntry[V, T]{Entry: e})
	return true
}

// Gap records that the producer has missed the positions first to last. A consumer whose cursor reaches the gap must
// read those positions from the source, such as a database. From reaching the gap until it has done so, its cursor
// counts as behind (see Cursor).
func (r *Ring[V, T]) Gap(first, last int64) {
	r.append(&ringEntry[V, T]{First: first, Last: last, gap: true})
}

func (r *Ring[V, T]) append(e *ringEntry[V, T]) {
	s := r.set
	s.mu.Lock()
	defer s.unlockAndWake()
	s.evictTo(s.Limit() - e.memory())
	r.deliver(e)
}

func (r *Ring[V, T]) deliver(e *ringEntry[V, T]) {
	r.link(e)
	for i := 0; i < len(r.joined); {
		c := r.joined[i]
		full := c.reader.full()
		c.reader.admit(e)
		switch {
		case c.next == nil:
			c.point(e)
			c.settle()
			if c.pending() {
				c.notify()
			}
		case full:
			c.fallOff() // moves another cursor to index i of r.joined
			continue
		}
		i++
	}
	r.trim()
}

func (r *Ring[V, T]) link(e *ringEntry[V, T]) {
	s := r.set
	e.ring, e.offset, e.older = r, r.end, s.newest
	if r.tail == nil {
		r.head = e
	} else {
		r.tail.next = e
	}
	if s.newest == nil {
		s.oldest = e
	} else {
		s.newest.newer = e
	}
	r.tail, s.newest = e, e
	r.last = max(r.last, e.Last)
	if e.gap {
		r.lastMissed = max(r.lastMissed, e.Last)
	}
	r.end = ringOffset{r.end.entries + 1, r.end.bytes + e.Bytes, r.end.items + e.Items}
	s.stats.Bytes += e.memory()
	s.held.Store(s.stats.Bytes)
}

// evict frees the ring's oldest entry. The cursors that have not read that entry fall off the ring.
func (r *Ring[V, T]) evict() {
	for i := len(r.joined) - 1; i >= 0 && r.head.cursors > 0; i-- {
		if c := r.joined[i]; c.next == r.head {
			c.fallOff()
		}
	}
	r.trim()
}

// trim frees the entries that every cursor has passed.
func (r *Ring[V, T]) trim() {
	if r.head == nil || r.head.cursors > 0 {
		return
	}
	s := r.set
	for e := r.head; e != nil && e.cursors == 0; e = r.head {
		r.head = e.next
		if r.head == nil {
			r.tail = nil
		}
		if e.older == nil {
			s.oldest = e.newer
		} else {
			e.older.newer = e.newer
		}
		if e.newer == nil {
			s.newest = e.older
		} else {
			e.newer.older = e.older
		}
		s.stats.Bytes -= e.memory()
	}
	s.held.Store(s.stats.Bytes)
}
