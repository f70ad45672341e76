package watchactor

import (
	"cmp"

	"troupe/proto"
)

// A revision may delete any number of keys, and a watch gets it whole. Its events are then as large as previous values
// can be, and take the same way (loading.go): past the rings, and under a reservation of the stream.

const (
	// unreservedBytesMax is how much the deletions of a revision may take without a reservation.
	unreservedBytesMax = 8 << 20
	// While groups encode a deletion and the store commits it, a key takes routedKeyBytes and routedKeyCopies times its
	// length.
	routedKeyBytes  = 320
	routedKeyCopies = 4
)

// BoundedHistory is a History that can measure a revision instead of loading it.
type BoundedHistory interface {
	// EventsWithin is Events, but ends before a revision whose deletions would take more memory than allowed. If that
	// leaves no event, next is that revision, and memory what it needs. Otherwise memory is what the events take.
	EventsWithin(r Range, from, through proto.Revision, bytes, allowed int) (
		events []proto.Event, next proto.Revision, memory int, err error)
}

// Committer is a History that needs memory to store a revision.
type Committer interface {
	// Committing reports whether that memory is in use, and will be free soon. It must not wait.
	Committing(revision proto.Revision) bool
}

func (c *Client) unreservedBytes() int {
	return cmp.Or(c.cfg.bounds.unreservedBytes, unreservedBytesMax)
}

// routable reports whether the member can hold a batch's events while the store commits them.
func (c *Client) routable(events []proto.Event) bool {
	bytes := int64(0)
	for i := range events {
		if e := &events[i]; e.Kind == proto.EventDelete {
			bytes += routedKeyBytes + routedKeyCopies*int64(len(e.Key))
		}
	}
	return bytes <= int64(c.unreservedBytes()) || bytes <= c.rings.Limit()
}

// readEvents reads the events of a piece. memory is what they take of allowed; if it is more, none was read.
func (c *Client) readEvents(history History, p *piece, wanted, allowed int) (
	events []proto.Event, next proto.Revision, memory int, err error) {
	bounded, ok := history.(BoundedHistory)
	if !ok {
		events, next, err = history.Events(p.keys, p.from, p.revision, wanted)
		return events, next, 0, err
	}
	free := c.unreservedBytes()
	events, next, memory, err = bounded.EventsWithin(p.keys, p.from, p.revision, wanted, max(allowed, free))
	if memory <= free {
		memory = 0
	}
	return events, next, memory, err
}

// knownTooLarge reports whether a read would only measure the last large revision again.
func (h *historyReader) knownTooLarge(m *historyRead) bool {
	p := h.large
	return p != nil && p.keys == m.watch.keys && p.as == m.watch.as && p.from <= m.from && m.from <= p.through &&
		p.need > m.allowed
}

// offerLarge returns the measurement of a large revision, or nil while its commit needs the memory.
func (h *historyReader) offerLarge() *piece {
	if committer, ok := h.client.cfg.History.(Committer); ok && committer.Committing(h.large.through) {
		return nil
	}
	return h.large
}
