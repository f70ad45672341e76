package mvcc

import (
	"slices"
	"unsafe"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// deletionEventBytes is the memory that the event of one deleted key takes until it is encoded, in addition to
// recordCopies times the key's length. It is two and a half times the size of an Event, because the list of events
// exists twice while it grows, and the encoder has another list of half that size.
const deletionEventBytes = int(unsafe.Sizeof(proto.Event{})) * 5 / 2

// EventsWithin is like Events, but limits the memory for the deletions of one revision to allowed bytes. The limit is
// needed because a revision is always returned whole, and may delete any number of keys. EventsWithin stops before the
// first revision that would exceed the limit. The result memory depends on where it stops:
//
//   - If it stops before such a revision and has no earlier events, next is that revision, and memory is the amount
//     that the revision needs.
//   - If it stops before such a revision and has earlier events, memory is 0.
//   - Otherwise memory is the amount for the last revision with deletions, which is at most allowed.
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

// deletionMeter adds up the memory for the deletion events of one revision. Once the total exceeds allowed, the search
// for a watch's events (collector) only counts further deletions, and builds no events for them. The zero value allows
// any amount.
type deletionMeter struct {
	revision       proto.Revision
	bytes, allowed int
}

func (d *deletionMeter) exceeded() bool { return d.allowed > 0 && d.bytes > d.allowed }

// spareEvents returns by how many elements a full list of n events should grow. append would grow a long list by only a
// quarter at a time, and so would copy each event five times. spareEvents doubles the list instead, as far as the
// allowed memory permits.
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

// Stored reports whether a revision has been committed to the database, so that the memory for its commit is free
// again.
func (s *State) Stored(revision proto.Revision) bool { return revision <= s.stored }
