package watchactor

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// A watch reads history at its client's pace, so a compaction can overtake the watch. A watcher on etcd survives that,
// because etcd has read the watcher's backlog into memory long before. But reading ahead would cost memory for every
// watcher that resumes.
//
// So troupe prefetches the backlog only when a compaction arrives. This prefetch is called a rescue. The store hands
// over the history as it was just before the compaction. The history reader, the actor that reads from the store, then
// copies the events that the overtaken watches still need into new rings (the buffers of encoded events from which
// watches read). Those rings count against the same bounds as all other rings, and lose their entries by the same
// rules.
//
// A watch that keeps up needs history too, if its ring gets a gap, which means that revisions are left out of it. A
// follower may apply a large deletion and the following compaction in one turn of the store. The deletion's gap is then
// still in a mailbox when the compaction arrives. So a rescue looks for the overtaken watches only after a barrier, a
// marker message that follows the events, has passed all actors that route and encode events (the hub and the groups).

// Past is the store's history as it was just before a compaction. Only one goroutine may use it at a time.
type Past interface {
	Revisions
	// Release frees the history. The Past must not be used afterwards.
	Release()
}

// Compacting announces a compaction at the given revision. The argument before is the history from before the
// compaction, from which the watches that the compaction overtakes can still get their events. Without this call, those
// watches are cancelled. They may be cancelled anyway, because the time and memory for reading their events are
// limited.
//
// Call Compacting from the store actor, before History.Position shows the compaction. Compacting never blocks. The
// Client calls before.Release within seconds.
func (c *Client) Compacting(revision proto.Revision, before Past) {
	r := &rescue{past: before, until: revision, bytesLeft: rescueBytesMax, deadline: c.sys.Clock().Now().Add(rescueTime)}
	r.routed = &barrier{wake: c.history.Tick, revision: revision - 1}
	r.routed.pending.Store(1)
	if !c.entrance.isWatched() || !c.rescues.add(r) {
		before.Release()
		return
	}
	c.tellHub(r.routed)
	c.history.Tick()
}

// rescue is the state of the prefetch for one compaction, which copies the events that overtaken watches still need
// into rings. It belongs to the history reader.
type rescue struct {
	past      Past
	until     proto.Revision // the compact revision; the store still has this revision and all later ones
	feeds     []*rescueFeed  // the feeds that are not yet complete, in the order in which they are read
	routed    *barrier
	begun     bool
	bytesLeft int
	deadline  time.Time
}

// rescueKey groups the watches that a compaction has overtaken, and that share one ring (buffer) of prefetched events.
// They have the same key range, prev_kv setting and filters, and their distances to the compact revision differ by less
// than a factor of two. So if a watch is too far behind for its events to be prefetched, a watch that is nearly current
// is not cancelled with it.
type rescueKey struct {
	keys     Range
	as       variant
	distance int
}

// rescueFeed is one ring of a rescue, with the cursors of the watches that read it.
type rescueFeed struct {
	rescueKey
	from    proto.Revision // the next revision to read into the ring
	ring    *actors.Ring[*run, *watch]
	cursors []*actors.Cursor[*run, *watch]
}

// rescued is a watch's cursor in the ring of a rescue. That ring has the watch's events with from <= revision < until.
type rescued struct {
	cursor      *actors.Cursor[*run, *watch]
	from, until proto.Revision
}

// rescueQueue holds the rescues that have not ended, oldest first.
type rescueQueue struct {
	mu     sync.Mutex
	list   []*rescue
	closed bool // the history reader is not running
	// announced counts the rescues that have not yet looked for the watches that their compaction has overtaken. (A rescue
	// prefetches the events of those watches.) While announced is above 0, an overtaken watch without prefetched events
	// waits, and is not cancelled as compacted.
	announced atomic.Int32
}

func (q *rescueQueue) add(r *rescue) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || len(q.list) == rescuesMax {
		return false
	}
	q.list = append(q.list, r)
	q.announced.Add(1)
	return true
}

func (q *rescueQueue) all() []*rescue {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.list)
}

func (q *rescueQueue) endFirst() {
	q.mu.Lock()
	r := shift(&q.list)
	q.mu.Unlock()
	r.past.Release()
}

// setClosed ends all rescues (the prefetches of events for watches that a compaction has overtaken), and sets whether
// the queue rejects new rescues. No watch is left waiting for an ended rescue, because all streams end whenever the
// history reader, the actor that runs the rescues, stops or restarts.
func (q *rescueQueue) setClosed(closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.list {
		r.past.Release()
	}
	q.list = nil
	q.closed = closed
	q.announced.Store(0)
}

// rescueStep does a small part of the oldest rescue's work, and reports whether more work is ready.
func (c *Client) rescueStep(self actors.Self[*historyRead]) bool {
	list := c.rescues.all()
	if len(list) == 0 {
		return false
	}
	for _, r := range list {
		if r.begun {
			continue
		}
		left := r.deadline.Sub(c.sys.Clock().Now())
		if r.routed.pending.Load() > 0 && left > 0 {
			// The barrier is lost if the hub or a group panics, so wait for it only until the deadline.
			self.Arm("barrier", left, &historyRead{rescue: true})
			break
		}
		r.begin(c)
		c.rescues.announced.Add(-1)
	}
	r := list[0]
	if !r.begun {
		return false
	}
	for reads := 0; reads < rescueStepReads && len(r.feeds) > 0; reads++ {
		if !r.read(c, r.feeds[0]) {
			shift(&r.feeds)
		}
	}
	if len(r.feeds) > 0 {
		return true
	}
	c.rescues.endFirst()
	return len(list) > 1
}

// begin finds the watches that the compaction has overtaken, and gives each a cursor in a ring, a buffer into which
// their events will be prefetched. It skips the streams whose clients have stopped reading. The rings that start
// nearest to the compact revision are filled first, because they tend to need the fewest events.
func (r *rescue) begin(c *Client) {
	r.begun = true
	_, compacted := r.past.Position()
	feeds := make(map[rescueKey]*rescueFeed)
	for _, s := range c.listStreams() {
		if stats := s.reader.Stats(); stats.Behind > 0 || stats.Depth > 0 {
			r.addStream(s, compacted, feeds)
		}
	}
	slices.SortStableFunc(r.feeds, func(a, b *rescueFeed) int { return cmp.Compare(b.from, a.from) })
}

func (r *rescue) addStream(s *Stream, compacted proto.Revision, feeds map[rescueKey]*rescueFeed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stall.dropped {
		return
	}
	for _, w := range sortedValues(s.watches) {
		from, needs := w.needsFrom()
		if !needs || from < compacted || from >= r.until {
			continue
		}
		key := rescueKey{w.keys, w.as, bits.Len64(uint64(r.until - from))}
		f := feeds[key]
		if f == nil {
			f = &rescueFeed{rescueKey: key, from: from, ring: s.client.rings.NewRing(0)}
			feeds[key] = f
			r.feeds = append(r.feeds, f)
		}
		cursor := s.reader.NewCursor(w, int64(from-1))
		f.ring.Add(cursor)
		f.cursors = append(f.cursors, cursor)
		f.from = min(f.from, from)
		w.rescued = append(w.rescued, rescued{cursor, from, r.until})
	}
}

// read appends the next chunk of history to a feed's ring, and reports whether the feed needs more chunks.
func (r *rescue) read(c *Client, f *rescueFeed) bool {
	last := r.until - 1
	if f.ring.Skip(int64(last)) {
		return false // all the feed's watches have ended, or have lost their place in its ring
	}
	if r.bytesLeft <= 0 || c.sys.Clock().Now().After(r.deadline) {
		f.abandon(last)
		return false
	}
	p, err := r.nextPiece(c, f)
	if err != nil && !errors.Is(err, ErrCompacted) {
		c.cfg.Log.Error().Err(err).Str("range", f.keys.name()).Int64("revision", int64(f.from)).
			Msg("history cannot be read; the watches that a compaction has overtaken are cancelled")
	}
	if p == nil || p.need > 0 {
		f.abandon(last)
		return false
	}
	r.bytesLeft -= p.bytes
	// A rescue must not evict the ring entries of watches that keep up.
	if p.run != nil && !f.ring.AppendIfFree(p.run.entry()) {
		f.abandon(last)
		return false
	}
	f.from = p.through + 1
	if f.from > last && (p.run == nil || p.run.last < last) {
		// The remaining revisions have no events. A gap moves the watches past them, and needs no free memory.
		f.ring.Gap(int64(r.until), int64(r.until))
	}
	return f.from <= last
}

// nextPiece reads the next chunk of the history from before the compaction, for the overtaken watches of f. If the
// previous values of a revision are so large that they would need a reservation of memory, nextPiece reads that
// revision without them. etcd also omits previous values once they are compacted. The events themselves may take as
// much memory as all rings (the buffers of encoded events) together may.
func (r *rescue) nextPiece(c *Client, f *rescueFeed) (*piece, error) {
	next := piece{keys: f.keys, as: f.as, from: f.from, revision: r.until - 1}
	if f.as&variantPrevious != 0 {
		p, err := c.readPiece(r.past, next, c.cfg.bounds.catchupBytes, c.unreservedBytes())
		if p == nil || p.need == 0 {
			return p, err
		}
		next.as &^= variantPrevious
		next.revision = p.through
	}
	return c.readPiece(r.past, next, c.cfg.bounds.catchupBytes, int(c.rings.Limit()))
}

// abandon gives up a feed that cannot be completed. It frees the entries that were read so far, because they cannot
// save the feed's watches from being cancelled.
func (f *rescueFeed) abandon(last proto.Revision) {
	for _, cursor := range f.cursors {
		cursor.Drop()
	}
	f.ring.Gap(int64(min(f.from, last)), int64(last))
}

// needsFrom returns the first revision that the watch will have to read from the store's history, because that revision
// is neither in its ring (its buffer of encoded events) nor prefetched for an earlier compaction. needs is false if the
// watch's ring lacks nothing, or if the watch has no ring yet.
func (w *watch) needsFrom() (from proto.Revision, needs bool) {
	if !w.subscribed.Load() {
		// A cursor in a rescue's ring would report the watch as ready, before the watch's own cursor has a ring.
		return 0, false
	}
	missing, needs := w.cursor.NextMissing()
	from = proto.Revision(missing)
	if n := len(w.rescued); n > 0 {
		from = max(from, w.rescued[n-1].until)
	}
	return from, needs
}

// advance marks the watch's events up to the given revision as sent.
func (w *watch) advance(through proto.Revision) {
	w.cursor.Advance(int64(through))
	w.trimRescued()
	if len(w.rescued) > 0 {
		w.rescued[0].cursor.Advance(int64(through))
	}
}

// trimRescued closes the watch's cursors in the rings of rescues from which the watch needs no more events.
func (w *watch) trimRescued() {
	if len(w.rescued) == 0 {
		return
	}
	missing, needs := w.cursor.NextMissing()
	for len(w.rescued) > 0 && (!needs || proto.Revision(missing) >= w.rescued[0].until) {
		shift(&w.rescued).cursor.Close()
	}
}

// sendRescued serves w, the first in the queue of watches that read history, when its next revision is compacted. It
// sends the events that were prefetched for w when the compaction arrived (see rescue), or waits for them. If those
// events are not available, it cancels w as compacted.
func (s *Stream) sendRescued(p *pull, w *watch, from, revision, compacted proto.Revision) {
	if len(w.rescued) == 0 && s.client.rescues.announced.Load() > 0 {
		s.retryLater()
		return
	}
	next, lost := w.nextRescued(from)
	switch {
	case lost:
		s.remove(w)
		s.reportCompacted(w.id, compacted)
	case next == nil: // not prefetched yet; the rescue's cursor will report the watch as ready
		s.catchup.pop()
		s.catchup.turn = len(s.catchup.queue) > 0
	case next.run == nil || p.covers(s.client.cfg.bounds.catchupBytes+s.extraBytes()):
		s.sendPiece(p, w, next, from, revision)
	}
}

// nextRescued returns the next chunk of events, beginning at the revision from, that was prefetched for the watch
// because a compaction has overtaken it (see rescue). next is nil if that chunk has not been read yet. lost is true if
// no such prefetch can supply the revision.
func (w *watch) nextRescued(from proto.Revision) (next *piece, lost bool) {
	// If from precedes the rescued revisions, the watch has lost entries of its own ring since the rescue began.
	if len(w.rescued) == 0 || from < w.rescued[0].from {
		return nil, true
	}
	cursor := w.rescued[0].cursor
	ended := cursor.Peek(func(r *run, _ int64) bool {
		next = &piece{through: r.last, run: r}
		return false
	})
	if !ended {
		return next, false
	}
	// The rescue's ring has nothing more for this cursor. The watch has no further events up to the cursor's position.
	position, _ := cursor.Position()
	through := proto.Revision(position)
	return &piece{through: through}, through < from
}
