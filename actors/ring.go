package actors

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// ringEntryBytes is what an entry counts for in the bound of its RingSet, in addition to its own size.
const ringEntryBytes = 192

// RingSet is the slow-consumer policy for values that can be read again from a source, such as a database.
//
// A producer appends each value once to a Ring and never waits. A consumer has a Reader, with a Cursor into each ring
// that it follows. An entry is freed when every cursor has passed it. A cursor falls off its ring when its reader lags
// by more than its bound, or when the set is full and evicts its oldest entry. It then holds a position and no memory:
// the consumer reads the source from there and rejoins.
//
// V is the type of the values, T that of the tag by which a consumer knows a cursor. One mutex guards the set with its
// rings, readers and cursors, so all their methods are safe for any goroutine.
type RingSet[V, T any] struct {
	// bytesMax and held, a copy of stats.Bytes, let SetLimit skip the mutex when there is nothing to evict.
	bytesMax, held atomic.Int64

	mu             sync.Mutex
	readerBound    Bound
	oldest, newest *ringEntry[V, T]
	stats          RingStats
	woken          []*Reader[V, T] // to wake after unlocking
	lagged         []func()        // to call after unlocking
}

// RingStats describes a RingSet.
type RingStats struct {
	// Bytes is the size of all entries, each counted once.
	Bytes int64
	// Items sums Entry.Items over the unread entries of every cursor.
	Items int64
	// Behind is the number of cursors that are behind now.
	Behind int
	// Resyncs counts how often a cursor fell off or reached a gap.
	Resyncs uint64
}

// NewRingSet returns a set that holds at most bytes, or one entry of any size. A reader may lag by perReader plus its
// largest entry, and each cursor by one entry in any case.
func NewRingSet[V, T any](bytes int64, perReader Bound) *RingSet[V, T] {
	s := &RingSet[V, T]{readerBound: perReader}
	s.bytesMax.Store(bytes)
	return s
}

// Limit returns the bound of the set in bytes.
func (s *RingSet[V, T]) Limit() int64 { return s.bytesMax.Load() }

// SetLimit changes the bound of the set, evicts the oldest entries until the rest fit, and returns their size.
// Unlike Append, it makes no exception for a single large entry. It takes no lock if everything fits.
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

// wakesPerYield keeps Go's run queue short. If one event woke 100,000 readers at once, raft's heartbeats would wait
// behind them all, for longer than an election timeout.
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

// Entry is a value that covers the positions First to Last of the source. Positions increase along a ring, and those
// between two entries hold nothing for it.
type Entry[V any] struct {
	Value       V
	First, Last int64
	// Bytes counts for the bounds, Items only for RingStats.
	Bytes, Items int64
	// Overhead is the memory that the value takes beyond Bytes. It counts for the set, but not for a reader's lag.
	Overhead int64
}

// memory is what the entry counts for in its set.
func (e *Entry[V]) memory() int64 { return e.Bytes + e.Overhead + ringEntryBytes }

type ringEntry[V, T any] struct {
	Entry[V]
	gap          bool
	cursors      int        // that read this entry next
	offset       ringOffset // of its start
	ring         *Ring[V, T]
	next         *ringEntry[V, T] // in the ring
	older, newer *ringEntry[V, T] // in the set
}

// ringOffset is a running total of a ring's entries. It lets a cursor drop its backlog in constant time.
type ringOffset struct{ entries, bytes, items int64 }

// Ring is one producer's sequence of entries. They are linked, so an empty ring has no buffer.
type Ring[V, T any] struct {
	set        *RingSet[V, T]
	head, tail *ringEntry[V, T]
	joined     []*Cursor[V, T]
	last       int64 // the highest position appended or skipped
	lastMissed int64 // the highest position of a gap
	end        ringOffset
}

// NewRing returns an empty ring that will receive everything after a position.
func (s *RingSet[V, T]) NewRing(after int64) *Ring[V, T] { return &Ring[V, T]{set: s, last: after} }

// Add makes a new cursor follow the ring, and reports it as ready. A closed cursor is ignored.
func (r *Ring[V, T]) Add(c *Cursor[V, T]) {
	r.set.mu.Lock()
	defer r.set.unlockAndWake()
	if !c.closed {
		c.ring = r
		c.settle()
		c.notify()
	}
}

// Skip moves a ring without joined cursors past a position and returns true, which saves making the entry.
// Otherwise it does nothing.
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

// AppendIfFree is Append if the entry fits in the set without an eviction. It reports whether it did.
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

// Gap records that the producer has missed the positions first to last. A cursor that reaches the gap is behind until
// it has passed last.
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
			c.fallOff() // moves another cursor to i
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

// evict frees the first entry. The cursors that still need it fall off.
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
