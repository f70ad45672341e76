package watchactor

import (
	"troupe/actors"
	"troupe/proto"
)

// sharedBatch is a batch for the group that ranges share. It has a part for each of those ranges that it touches.
type sharedBatch struct {
	parts []part
	bytes int // of the whole batch, which any window pins, or of the copies that a backlog keeps
}

func (*sharedBatch) message() {}

// Size is the memory that the message keeps alive.
func (b *sharedBatch) Size() int { return b.bytes + len(b.parts)*partBytes }

// part is one range's window of a batch. Without events it is a gap for that range alone.
type part struct {
	keys        Range
	events      []proto.Event
	matches     int32 // how many of the events are in the range
	first, last proto.Revision
}

// ownBytes is the size of the events that are in the part's range.
func (p *part) ownBytes() (bytes int) {
	for i := range p.events {
		if p.keys.Contains(p.events[i].Key) {
			bytes += p.events[i].Size()
		}
	}
	return bytes
}

// copyOwn returns those events in a list of their own.
func (p *part) copyOwn() []proto.Event {
	own := make([]proto.Event, 0, p.matches)
	for i := range p.events {
		if p.keys.Contains(p.events[i].Key) {
			own = append(own, p.events[i])
		}
	}
	return own
}

// sharedBacklog decides what the shared group keeps once its mailbox is full. If all later batches became a gap, a
// flood on one range would send the watches of every other range to history. So each range keeps as much as a mailbox
// of its own would hold, and only a range that exceeds this gets a gap.
type sharedBacklog struct {
	bound actors.Bound // for each range
	used  map[Range]actors.Bound
	bytes int64 // kept for all ranges together
	// gaps are the ones that may still grow, because only batches have followed them.
	gaps map[Range]*part
}

// add returns what has to be queued in place of b, or nil if earlier gaps now cover all of it.
func (l *sharedBacklog) add(b *sharedBatch) (queued *sharedBatch, dropped bool) {
	if l.used == nil {
		l.used = make(map[Range]actors.Bound)
		l.gaps = make(map[Range]*part)
	}
	queued = new(sharedBatch)
	for _, p := range b.parts {
		if earlier := l.gaps[p.keys]; earlier != nil {
			earlier.last = p.last
			dropped = true
			continue
		}
		if bytes := p.ownBytes(); p.events != nil && l.reserve(p.keys, bytes) {
			p.events = p.copyOwn() // a window would pin the events of the other ranges
			queued.bytes += bytes
		} else {
			p.events = nil
			dropped = true
		}
		queued.parts = append(queued.parts, p)
	}
	if len(queued.parts) == 0 {
		return nil, dropped
	}
	for i, p := range queued.parts {
		if p.events == nil {
			l.gaps[p.keys] = &queued.parts[i]
		}
	}
	l.bytes += int64(len(queued.parts) * partBytes)
	return queued, dropped
}

// reserve counts a part against the bound of a range, and reports whether the range may keep it.
func (l *sharedBacklog) reserve(keys Range, bytes int) bool {
	used := l.used[keys]
	if used.Messages >= l.bound.Messages || used.Bytes >= l.bound.Bytes || l.bytes/sharedMailboxesMax >= l.bound.Bytes {
		return false
	}
	used.Messages++
	used.Bytes += int64(bytes)
	l.used[keys] = used
	l.bytes += int64(bytes)
	return true
}
