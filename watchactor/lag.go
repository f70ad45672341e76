package watchactor

import (
	"cmp"
	"slices"

	"troupe/actors"
)

// The rings keep a stream's events while they have memory, because a compaction cannot take events from a ring. For a
// client that has stopped reading, that memory is wasted. So a stream gives up its backlog when all of these hold:
//
//   - It lags: it has more unread than bounds.lagBytes.
//   - It has more entries unread than etcd would buffer for it. With fewer, etcd's watcher would survive a compaction.
//   - Its client has taken no response for stallTime.
//
// Progress is that of the stream. A watch that waits for its turn behind a thousand others has not stalled.

// stallState is the timer that looks for a stall. It runs only while the stream lags.
type stallState struct {
	armed bool
	moved bool // the client has taken a response since the timer was set
	// dropped says that the stream has given up a backlog, and its client has taken nothing since.
	dropped bool
}

// lagging reports whether the stream has so much unread that it may take long to send.
func (s *Stream) lagging() bool { return s.reader.Stats().Bytes > s.client.cfg.bounds.lagBytes }

// overflows reports whether the stream lags by more entries than etcd buffers for so many watchers with events.
func (s *Stream) overflows(watchers int) bool {
	b, stats := s.client.cfg.bounds, s.reader.Stats()
	return stats.Bytes > b.lagBytes && stats.Depth > b.stalledEntries+int64(watchers)
}

// armStall starts the timer if the stream lags. Otherwise the rings tick the stream's actor when it begins to.
func (s *Stream) armStall() {
	if s.stall.armed || !s.reader.LagsOrNotify(s.client.cfg.bounds.lagBytes, s.tick) {
		return
	}
	s.stall.armed = true
	s.stall.moved = false
	s.progress.self.After(stallTime, stallDue{})
}

func (s *Stream) tick() { s.getRef().Tick() }

// checkStall runs when the timer fires. It drops the largest backlogs first and stops once the stream no longer lags,
// so a quiet watch keeps its few events beside a busy one.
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

// backlog is what a cursor has unread.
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

// slowWatches counts the watches that read history, and those with a backlog that would not fit etcd's buffer. Alerts
// on etcd's gauge thus fire for a slow client also while the rings keep its events.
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
