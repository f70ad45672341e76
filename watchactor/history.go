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
	stream *Stream // nil in the timer message that empties the cache
	watch  *watch
	from   proto.Revision
	extra  int    // bytes to read beyond the usual size of a piece
	result *piece // set before the stream resumes; nil if history is compacted or unavailable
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
}

// historyReader is the actor that reads history, one piece at a time.
type historyReader struct {
	client *Client
	armed  bool // the timer that empties the cache
}

// Start implements actors.Behavior.
func (*historyReader) Start(actors.Self[*historyRead]) error { return nil }

// Stop implements actors.Behavior.
func (h *historyReader) Stop() { h.client.cache.clear() }

// Handle implements actors.Behavior.
func (h *historyReader) Handle(self actors.Self[*historyRead], batch []*historyRead) {
	for _, m := range batch {
		switch {
		case m.stream == nil:
			h.armed = false
			h.client.cache.clear()
		case m.stream.reason() == nil:
			m.result = h.read(m)
			m.stream.resume()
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
	wanted := c.cfg.bounds.catchupBytes + m.extra
	events, next, err := history.Events(w.keys, m.from, revision, wanted)
	if err != nil && !errors.Is(err, ErrCompacted) {
		c.cfg.Log.Error().Err(err).Str("range", w.keys.name()).Int64("revision", int64(m.from)).
			Msg("history cannot be read; the watch streams that need it end, and clients open them again")
		m.stream.fail(ErrStreamFailed)
	}
	if err != nil || next == m.from {
		return nil
	}
	actors.Must(next > m.from, "history read from revision %d and came to %d", m.from, next)
	p := &piece{
		keys: w.keys, as: w.as, from: m.from, through: min(next-1, revision), revision: revision,
		bytes: len(w.keys.Key) + len(w.keys.End),
	}
	_, p.compacted = history.Position()
	bytesMax := 2 * wanted // Events does not count previous values
	if p.run = encodeRun(events, w.as, previousAfter(p.compacted, history, events), bytesMax); p.run != nil {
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
	c.cache.add(p)
	return p
}

// pieceCache keeps the pieces read last. A watch that enters a piece anywhere leaves it at its end, so watches that are
// near each other converge and share all further reads.
type pieceCache struct {
	mu              sync.Mutex
	pieces          []*piece // oldest first
	bytes, bytesMax int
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
	for len(c.pieces) > cachePiecesMax || len(c.pieces) > 1 && c.bytes > c.bytesMax {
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
