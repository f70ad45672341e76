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

// A watch reads history at its client's pace, so a compaction can overtake it. etcd's watcher survives that, because
// etcd has read its backlog into memory long before. To do the same would cost memory for every watcher that resumes.
//
// Here the backlog is read only when a compaction comes. The store hands over the history as it was just before, and
// the history reader copies what the overtaken watches still need into rings of their own: it rescues it. Those rings
// share the bounds of all others, and lose their entries by the same rules.
//
// A watch that keeps up needs history too, if its ring gets a gap. A follower may apply a large deletion and the
// compaction after it in one turn, and then the gap is still on its way. So a rescue looks for its watches only when a
// barrier has passed the hub and all groups.

// Past is the history as it was before a compaction. It is used by one goroutine at a time.
type Past interface {
	Revisions
	// Release ends its use.
	Release()
}

// Compacting announces a compaction at a revision, so that the watches that it overtakes can get their events from
// before. Call it in the store's turn, before History.Position shows the compaction. It never waits, and the Client
// releases before within seconds. Without this call, those watches are cancelled.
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

// rescue is the reading for one compaction. It belongs to the history reader.
type rescue struct {
	past      Past
	until     proto.Revision // the compact revision, from which the store still has everything
	feeds     []*rescueFeed  // that are incomplete, in the order of reading
	routed    *barrier
	begun     bool
	bytesLeft int
	deadline  time.Time
}

// rescueKey says which watches share a ring. Distances to the compaction differ by less than a factor of two among
// them, so a watch that is too far behind to be rescued does not take a near one with it.
type rescueKey struct {
	keys     Range
	as       variant
	distance int
}

// rescueFeed is one ring of a rescue.
type rescueFeed struct {
	rescueKey
	from    proto.Revision // what to read next
	ring    *actors.Ring[*run, *watch]
	cursors []*actors.Cursor[*run, *watch]
}

// rescued is a watch's cursor in the ring of a rescue, which has its events from a revision on, and below another.
type rescued struct {
	cursor      *actors.Cursor[*run, *watch]
	from, until proto.Revision
}

// rescueQueue holds the rescues that have not ended, oldest first.
type rescueQueue struct {
	mu     sync.Mutex
	list   []*rescue
	closed bool // the history reader does not run
	// announced counts the rescues that have yet to find their watches. Meanwhile no watch is cancelled as compacted.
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

// setClosed ends all rescues. The reader only stops or restarts together with all streams, so no watch waits for them.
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

// rescueStep does a short part of the oldest rescue, and reports whether there is more to do.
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
			self.Arm("barrier", left, &historyRead{rescue: true}) // an actor that panics loses it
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

// begin gives each overtaken watch a cursor. The nearest watches are read for first, since they tend to need least.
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

// read appends one piece to a feed's ring, and reports whether the feed needs more.
func (r *rescue) read(c *Client, f *rescueFeed) bool {
	last := r.until - 1
	if f.ring.Skip(int64(last)) {
		return false // its watches have ended or fallen off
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
	// Watches that keep up must not lose their entries to a rescue.
	if p.run != nil && !f.ring.AppendIfFree(p.run.entry()) {
		f.abandon(last)
		return false
	}
	f.from = p.through + 1
	if f.from > last && (p.run == nil || p.run.last < last) {
		f.ring.Gap(int64(r.until), int64(r.until)) // moves the watches past the rest, even without free memory
	}
	return f.from <= last
}

// nextPiece reads for a feed. A revision that would need a reservation comes without its previous values, as it does
// from etcd once they are compacted. Its events may take what is lent to the rings.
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

// abandon frees what has been read, because it cannot save the feed's watches.
func (f *rescueFeed) abandon(last proto.Revision) {
	for _, cursor := range f.cursors {
		cursor.Drop()
	}
	f.ring.Gap(int64(min(f.from, last)), int64(last))
}

// needsFrom returns the first revision for which a watch depends on the store's history.
func (w *watch) needsFrom() (from proto.Revision, needs bool) {
	if !w.subscribed.Load() {
		return 0, false // its cursor must not be reported as ready before it has a ring
	}
	missing, needs := w.cursor.NextMissing()
	from = proto.Revision(missing)
	if n := len(w.rescued); n > 0 {
		from = max(from, w.rescued[n-1].until)
	}
	return from, needs
}

// advance consumes the watch's events up to a revision.
func (w *watch) advance(through proto.Revision) {
	w.cursor.Advance(int64(through))
	w.trimRescued()
	if len(w.rescued) > 0 {
		w.rescued[0].cursor.Advance(int64(through))
	}
}

// trimRescued closes the cursors of rescues from which the watch needs nothing more.
func (w *watch) trimRescued() {
	if len(w.rescued) == 0 {
		return
	}
	missing, needs := w.cursor.NextMissing()
	for len(w.rescued) > 0 && (!needs || proto.Revision(missing) >= w.rescued[0].until) {
		shift(&w.rescued).cursor.Close()
	}
}

// sendRescued serves the first watch that is behind, whose next revision is compacted, or cancels it.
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
	case next == nil: // not read yet; the cursor will report the watch again
		s.catchup.pop()
		s.catchup.turn = len(s.catchup.queue) > 0
	case next.run == nil || p.covers(s.client.cfg.bounds.catchupBytes+s.extraBytes()):
		s.sendPiece(p, w, next, from, revision)
	}
}

// nextRescued returns what a rescue has read for the watch from a revision on, or nil.
func (w *watch) nextRescued(from proto.Revision) (next *piece, lost bool) {
	if len(w.rescued) == 0 || from < w.rescued[0].from { // it has lost entries of its ring since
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
	// Up to the cursor's position there are no further events.
	position, _ := cursor.Position()
	through := proto.Revision(position)
	return &piece{through: through}, through < from
}
