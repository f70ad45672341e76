package watchactor

import (
	"troupe/actors"
	"troupe/proto"
)

// sharedBatch is a batch of events for the overflow group. A group is an actor that encodes the events of a watched key
// range, and the overflow group serves all ranges that have no group of their own. The batch has one part for each of
// those ranges that it touches.
type sharedBatch struct {
	parts []part
	// bytes is the size of the store's whole batch, because each of parts is a slice of that batch, and keeps it alive. If
	// the receiver's mailbox was full and a sharedBacklog has copied the events, bytes is the size of the copied events.
	bytes int
}

func (*sharedBatch) message() {}

// Size is the memory that the message keeps alive.
func (b *sharedBatch) Size() int { return b.bytes + len(b.parts)*partBytes }

// part is the slice of a batch from the first to the last event of one watched key range, and may include events of
// other ranges. A part without events is a gap: the watches of that range, and no others, must read the revisions first
// to last from the store's history.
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

// copyOwn returns a new slice with only those of the part's events that are in the part's range.
func (p *part) copyOwn() []proto.Event {
	own := make([]proto.Event, 0, p.matches)
	for i := range p.events {
		if p.keys.Contains(p.events[i].Key) {
			own = append(own, p.events[i])
		}
	}
	return own
}

// sharedBacklog decides which events are still queued for the overflow group once its mailbox is full. That group is
// the actor that serves all watched key ranges without an actor of their own. If all later batches were dropped, a
// flood of writes to one range would force the watches of all other ranges in the group to read history. So each range
// may queue as much as a mailbox of its own would hold. A range's events are dropped only if the range exceeds this
// bound, or if all ranges together have queued as much as sharedMailboxesMax mailboxes hold.
type sharedBacklog struct {
	bound actors.Bound // the bound for each single range
	used  map[Range]actors.Bound
	bytes int64 // the size of what is queued for all ranges together
	// gaps has the queued gap of each range that may still be extended, because no message other than batches has been
	// queued after that gap.
	gaps map[Range]*part
}

// add returns the batch that has to be queued in place of b. The events of a key range that exceeds its bound are
// replaced by a gap, which makes the range's watches read those revisions from the store's history. add returns nil if
// b has only extended gaps that are queued already. dropped is true if b has added or extended any gap.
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
			p.events = p.copyOwn() // copy, or the slice would keep the events of the other ranges alive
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

// reserve counts one batch's events of the given size against the bounds on what may be queued for the key range keys
// and for all ranges together. It returns false if one of those bounds is already reached.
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
