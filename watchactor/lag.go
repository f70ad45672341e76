package watchactor

import (
	"cmp"
	"slices"

	"troupe/actors"
)

// The rings, the shared buffers of encoded events, keep a stream's unsent events for as long as they have memory,
// because events in a ring are safe from a compaction. For a client that has stopped reading, that memory is wasted. So
// a stream drops its backlog from the rings when all of these conditions hold:
//
//   - The stream lags, which means that it has more than bounds.lagBytes unread.
//   - The stream has more ring entries unread than etcd would buffer for it. With fewer entries, the watcher would
//     survive a compaction on etcd, so it should survive here too.
//   - The client has taken no response for stallTime.
//
// A response for any watch of the stream counts. So a watch that only waits for its turn behind a thousand other
// watches has not stalled.

// stallState is the state of the timer that detects a client that has stopped reading. The timer runs only while the
// stream lags.
type stallState struct {
	armed bool
	moved bool // the client has taken a response since the timer was set
	// dropped is true if the stream has dropped its backlog, and the client has taken no response since then.
	dropped bool
}

// lagging reports whether the stream has more than bounds.lagBytes unread in the rings, which may take long to send.
func (s *Stream) lagging() bool { return s.reader.Stats().Bytes > s.client.cfg.bounds.lagBytes }

// overflows reports whether the stream has more than bounds.lagBytes unread in its rings (the shared buffers of encoded
// events), and also more unread ring entries than etcd would buffer responses. watchers is the number of watches with
// events, for each of which etcd buffers one more response.
func (s *Stream) overflows(watchers int) bool {
	b, stats := s.client.cfg.bounds, s.reader.Stats()
	return stats.Bytes > b.lagBytes && stats.Depth > b.stalledEntries+int64(watchers)
}

// armStall starts the stall timer if the stream lags. If the stream does not lag, armStall asks the rings to wake the
// stream's actor as soon as it does.
func (s *Stream) armStall() {
	if s.stall.armed || !s.reader.LagsOrNotify(s.client.cfg.bounds.lagBytes, s.tick) {
		return
	}
	s.stall.armed = true
	s.stall.moved = false
	s.progress.self.After(stallTime, stallDue{})
}

func (s *Stream) tick() { s.getRef().Tick() }

// checkStall runs when the timer from armStall fires. It drops the stream's buffered events if the client has taken no
// response meanwhile, and the backlog is more than etcd would buffer (see overflows). It begins with the watches that
// have the largest backlogs, and stops once at most bounds.lagBytes are unread. So a quiet watch keeps its few events,
// even if a busy watch of the same stream loses its backlog.
func (s *Stream) checkStall() {
	s.stall.armed = false
	if s.stall.moved || !s.overflows(0) {
		return
	}
	backlogs := s.backlogs()
	if !s.overflows(len(backlogs)) {
		return
	}
	s.stall.dropped = true
	for _, b := range backlogs {
		if !s.lagging() {
			return
		}
		b.cursor.Drop()
	}
}

// backlog is a cursor with the size of its unread ring entries.
type backlog struct {
	cursor *actors.Cursor[*run, *watch]
	bytes  int64
}

// backlogs lists the cursors with unread entries, the largest backlog first.
func (s *Stream) backlogs() []backlog {
	var list []backlog
	add := func(cursor *actors.Cursor[*run, *watch]) {
		if bytes := cursor.Unread(); bytes > 0 {
			list = append(list, backlog{cursor, bytes})
		}
	}
	for _, w := range sortedValues(s.watches) {
		add(w.cursor)
		for _, r := range w.rescued {
			add(r.cursor)
		}
	}
	slices.SortStableFunc(list, func(a, b backlog) int { return cmp.Compare(b.bytes, a.bytes) })
	return list
}

// slowWatches returns the value of etcd's gauge of slow watchers. It counts the watches that are reading history, and
// the watches with unread events on a stream whose backlog would not fit into etcd's buffer. So alerts on that gauge
// fire for a slow client even while troupe's buffers (the rings) still keep its events.
func (c *Client) slowWatches() int64 {
	slow := int64(c.rings.Stats().Behind)
	for _, s := range c.listStreams() {
		if !s.overflows(0) {
			continue
		}
		s.mu.Lock()
		for _, w := range s.watches {
			if _, behind := w.cursor.Position(); !behind && w.cursor.Unread() > 0 {
				slow++
			}
		}
		s.mu.Unlock()
	}
	return slow
}
