package mvcc

import (
	"slices"
	"unsafe"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// The event of a deletion takes deletionEventBytes until it is encoded, and its key recordCopies times. While the
// list of events grows, it exists twice, and the encoder has a list of half the size.
const deletionEventBytes = int(unsafe.Sizeof(proto.Event{})) * 5 / 2

// EventsWithin is Events for a caller whose memory is bounded: a revision comes whole, and may delete any number of
// keys. It ends before a revision whose deletions would take more than allowed. If that leaves no event, next is that
// revision and memory what it needs. Otherwise memory is at most allowed, and is what the last revision has taken.
func (v *View) EventsWithin(r schema.KeyRange, from, through proto.Revision, bytes, allowed int) (
	events []proto.Event, next proto.Revision, memory int, err error) {
	through = min(through, v.revision)
	switch {
	case from < v.compacted:
		return nil, from, 0, schema.ErrCompacted
	case from > through:
		return nil, from, 0, nil
	case !HasIndex(v.state):
		return nil, from, 0, dbfile.ErrViewCutOff
	}
	c := collector{view: v, keys: r, through: through, bytes: bytes, deletions: deletionMeter{allowed: allowed}}
	c.search(from)
	switch {
	case c.err != nil:
		return nil, from, 0, c.err
	case c.deletions.exceeded():
		return c.beforeLargeRevision()
	case c.next == 0:
		c.next = c.through + 1
	}
	return c.events, c.next, c.deletions.bytes, nil
}

// deletionMeter adds up the memory for the deletions of one revision. Beyond what is allowed they are only counted.
// The zero value allows any amount.
type deletionMeter struct {
	revision       proto.Revision
	bytes, allowed int
}

func (d *deletionMeter) exceeded() bool { return d.allowed > 0 && d.bytes > d.allowed }

// spareEvents returns by how many events a full list of n should grow. append would grow a long list by a quarter at a
// time, and so copy each event five times. The list doubles instead, as far as the allowed memory covers that.
func (d *deletionMeter) spareEvents(n int) int {
	return max(min(n, (d.allowed-d.bytes)/deletionEventBytes), 1)
}

func (c *collector) countDeletion(revision proto.Revision, key []byte) {
	d := &c.deletions
	if revision != d.revision {
		d.revision = revision
		d.bytes = 0
	}
	d.bytes += deletionEventBytes + recordCopies*len(key)
	if d.exceeded() {
		c.through = revision
	}
}

func (c *collector) beforeLargeRevision() (events []proto.Event, next proto.Revision, memory int, err error) {
	large := c.deletions.revision
	events = slices.DeleteFunc(c.events, func(e proto.Event) bool { return e.Version.Main == large })
	if len(events) > 0 {
		return events, large, 0, nil
	}
	return nil, large, c.deletions.bytes, nil
}

// Stored reports whether the database holds a revision, so that the memory of its commit is free again.
func (s *State) Stored(revision proto.Revision) bool { return revision <= s.stored }
