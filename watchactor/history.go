package watchactor

import (
	"errors"
	"slices"
	"sync"

	"troupe/actors"
	"troupe/proto"
)

// historyRead asks for the piece of history with a watch's next events. A stream has at most one under way, so the
// reader's mailbox serves streams in turn.
type historyRead struct {
	stream  *Stream // nil in the timer message that empties the cache, and in that of a rescue
	rescue  bool    // marks the message that continues the rescues
	watch   *watch
	from    proto.Revision
	extra   int    // bytes to read beyond the usual size of a piece
	allowed int    // bytes that a large revision may take
	result  *piece // set before the stream resumes; nil if history is compacted or unavailable
}

// piece is the encoded events of one range and variant in the revisions from to through. It is immutable.
type piece struct {
	keys          Range
	as            variant
	from, through proto.Revision
	// revision is the store's revision before the read, and compacted its compact revision after it.
	revision, compacted proto.Revision
	run                 *run // nil if there are no events
	bytes               int
	// need is the memory for the revision through, if that was not allowed. Nothing was read then.
	need int
}

// historyReader is the actor that reads history, one piece at a time.
type historyReader struct {
	client *Client
	armed  bool   // the timer that empties the cache
	large  *piece // the last one with a need
}

// Start implements actors.Behavior.
func (h *historyReader) Start(actors.Self[*historyRead]) error {
	h.client.rescues.setClosed(false)
	return nil
}

// Stop implements actors.Behavior.
func (h *historyReader) Stop() {
	h.client.cache.clear()
	h.client.rescues.setClosed(true)
}

// Handle implements actors.Behavior.
func (h *historyReader) Handle(self actors.Self[*historyRead], batch []*historyRead) {
	for _, m := range batch {
		switch {
		case m.rescue:
			// Ticks go ahead of the mailbox, so a series of them would starve the streams.
			if h.client.rescueStep(self) && self.Ref().Tell(actors.Normal, m) != nil {
				self.Ref().Tick()
			}
		case m.stream == nil:
			h.armed = false
			h.large = nil
			h.client.cache.clear()
		case m.stream.reason() == nil:
			m.result = h.read(m)
			m.stream.resume()
			h.client.rescueStep(self) // a rescue has a deadline, and cannot wait for a long queue
			if !h.armed {
				h.armed = true
				self.After(cacheLifetime, new(historyRead))
			}
		}
	}
}

func (h *historyReader) read(m *historyRead) *piece {
	c, w, history := h.client, m.watch, h.client.cfg.History
	revision, compacted := history.Position()
	if p := c.cache.find(w, m.from, compacted); p != nil {
		return p // read for another stream while this one waited
	}
	if h.knownTooLarge(m) {
		return h.large
	}
	wanted := c.cfg.bounds.catchupBytes + m.extra
	p, err := c.readPiece(history, piece{keys: w.keys, as: w.as, from: m.from, revision: revision}, wanted, m.allowed)
	if err != nil && !errors.Is(err, ErrCompacted) {
		c.cfg.Log.Error().Err(err).Str("range", w.keys.name()).Int64("revision", int64(m.from)).
			Msg("history cannot be read; the watch streams that need it end, and clients open them again")
		m.stream.fail(ErrStreamFailed)
	}
	if p != nil && p.need > 0 {
		h.large = p
		return p
	}
	if p != nil {
		c.cache.add(p)
	}
	return p
}

// readPiece completes a piece that has its range, variant and first revision, with about wanted bytes of events up to
// p.revision. It returns nil if history is compacted or unavailable.
func (c *Client) readPiece(history Revisions, p piece, wanted, allowed int) (*piece, error) {
	events, next, memory, err := c.readEvents(history, &p, wanted, allowed)
	if memory > allowed {
		p.through, p.need = next, memory
		return &p, nil
	}
	if err != nil || next == p.from {
		return nil, err
	}
	actors.Must(next > p.from, "history read from revision %d and came to %d", p.from, next)
	p.through = min(next-1, p.revision)
	p.bytes = len(p.keys.Key) + len(p.keys.End)
	_, p.compacted = history.Position()
	bytesMax := 2 * wanted // Events does not count previous values
	switch n, need := loadable(history, events, p.as, bytesMax, allowed-memory); {
	case n == len(events):
	case n == 0:
		p.through, p.need = events[0].Version.Main, memory+need
		return &p, nil
	default:
		events, p.through = events[:n], events[n].Version.Main-1
	}
	if p.run = encodeRun(events, p.as, previousAfter(p.compacted, history, events), bytesMax); p.run != nil {
		if p.run.bytes >= bytesMax && p.run.last < events[len(events)-1].Version.Main {
			p.through = p.run.last
		}
		p.bytes += p.run.bytes
		c.metrics.encoded.Inc()
	}
	bytes := 0
	for i := range events {
		bytes += events[i].Size()
	}
	c.metrics.history.Inc()
	c.metrics.historyBytes.Add(float64(bytes))
	return &p, nil
}

// pieceCache keeps the pieces read last. A watch that enters a piece anywhere leaves it at its end, so watches that are
// near each other converge and share all further reads.
type pieceCache struct {
	mu       sync.Mutex
	pieces   []*piece // oldest first
	bytes    int
	bytesMax func() int
}

// find returns a piece with a watch's events from a revision on, or nil.
func (c *pieceCache) find(w *watch, from, compacted proto.Revision) *piece {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range slices.Backward(c.pieces) {
		switch {
		case from < p.from || from > p.through || p.as != w.as || p.keys != w.keys:
		case p.compacted < compacted && p.from <= compacted: // it may hold values that are compacted now
		case p.through == p.revision && p.revision < w.created: // it would split what etcd sends as one response
		default:
			return p
		}
	}
	return nil
}

// add keeps a piece of any size, and evicts older ones beyond the bounds.
func (c *pieceCache) add(p *piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pieces = append(c.pieces, p)
	c.bytes += p.bytes
	for len(c.pieces) > cachePiecesMax || len(c.pieces) > 1 && c.bytes > c.bytesMax() {
		c.bytes -= shift(&c.pieces).bytes
	}
}

func (c *pieceCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pieces, c.bytes = nil, 0
}

func (c *pieceCache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.bytes)
}
