package watchactor

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"troupe/proto"
)

// etcd sends the events of all watches of one stream in revision order, and clients rely on that. For example, one
// client writes some data and then a key that announces the data, while another client watches both keys. In troupe,
// each watch reads from a ring, a buffer of encoded events. Several actors (the groups) fill those rings independently,
// so the announcement could reach its ring first. A stream with several watches therefore determines the revision up to
// which all its rings are complete, and merges the rings by revision up to that point. A stream with a large backlog
// gives up that order (see merges).

// noLimit is higher than the revision of any event.
const noLimit = proto.Revision(math.MaxInt64)

// fillMark shows the progress of one group, as two revisions. A group is an actor that receives committed events from
// the hub actor, encodes them, and appends them to the buffers (rings) from which watches read. While filled is less
// than routed, the hub has sent the group events that are not in the rings yet.
type fillMark struct {
	// routed is the last revision that the hub has sent to the group. filled is the last revision that the group has put
	// into its rings.
	routed, filled atomic.Int64
}

// orderState is the state with which a stream merges the rings of its watches in revision order.
type orderState struct {
	// groups has the fillMark of each group that serves one of the stream's watches. The hub writes it.
	groups atomic.Pointer[[]*fillMark]
	// complete is a revision up to which all the stream's events are in the rings, and all watches with such events have
	// been reported as ready.
	complete proto.Revision
	// queue lists the watches that have unsent events in their rings, ordered by the revision of their next event.
	queue []queuedWatch
	// turns is how many more frames the stream may send from queue in this round. The limit lets requests and history get
	// their turns too.
	turns int
	// awaited is the revision that complete must reach before the stream may send more history.
	awaited proto.Revision
	// barrier, if not nil, wakes the stream once all its groups have caught up with the barrier's revision.
	barrier *barrier
	// holds counts, for each revision, the watches that must first read that revision from the store's history, because
	// their buffer of events lacks it and they may have an event in it. The other watches send nothing later meanwhile
	// (see hold.go).
	holds map[proto.Revision]int
}

type queuedWatch struct {
	watch *watch
	next  proto.Revision // the revision of the watch's next event
}

// merges reports whether the stream sends the events of its watches in revision order across watches. It gives up that
// order while it joins several revisions into one response because of a large backlog. A client that is so far behind
// needs large responses for one watch at a time to catch up, and etcd would have given up the order at that backlog
// too.
func (s *Stream) merges() bool { return len(s.watches) > 1 && !s.joining }

// noteComplete raises order.complete to the revision up to which all events for the stream's watches have arrived in
// their rings. A ring is the buffer from which a watch reads its events. Different actors append to the rings, so one
// ring can be behind another.
//
// noteComplete must run before Reader.Ready, which lists the watches that have new events to read. Otherwise an event
// up to order.complete could arrive between the two calls, and its watch would be missing from that list.
func (s *Stream) noteComplete(passedProgress bool) {
	o := &s.order
	if b := o.barrier; b != nil && b.passed() {
		o.complete = max(o.complete, b.revision)
		o.barrier = nil
	}
	if passedProgress {
		o.complete = max(o.complete, s.progress.barrier.revision)
	}
	// Load the hub's revision before the marks, so that the marks include every batch up to that revision.
	complete := s.client.routed.Load()
	if groups := o.groups.Load(); groups != nil {
		for _, mark := range *groups {
			if filled := mark.filled.Load(); filled < mark.routed.Load() {
				complete = min(complete, filled)
			}
		}
	}
	o.complete = max(o.complete, proto.Revision(complete))
}

// awaitComplete arranges a wake-up if the stream holds back events because a group (an actor that encodes events for
// watches) may still deliver earlier events. It sends a barrier, a marker message that follows the events through the
// stream's groups, and wakes the stream when it has passed them all.
func (s *Stream) awaitComplete() {
	o := &s.order
	waits := o.awaited > o.complete || len(o.queue) > 0 && o.queue[0].next > o.complete
	if waits && o.barrier == nil {
		o.barrier = s.sendBarrier()
	}
}

// sendLimit returns the highest revision that the stream may send now.
func (s *Stream) sendLimit() proto.Revision {
	limit := min(s.order.complete, s.order.heldAt())
	if b := s.progress.barrier; b != nil {
		return min(limit, b.revision)
	}
	return limit
}

// hasDue reports whether the earliest event in the merge queue may be sent now.
func (s *Stream) hasDue() bool {
	return len(s.order.queue) > 0 && s.order.queue[0].next <= s.sendLimit()
}

// historyLimit returns the highest revision that the stream may send from history without overtaking an event in
// another watch's ring.
func (s *Stream) historyLimit() proto.Revision {
	switch {
	case !s.merges():
		return noLimit
	case s.hasDue():
		return s.order.queue[0].next
	}
	return s.sendLimit()
}

// queueRound moves the remaining watches of the current round to the merge queue, which is ordered by revision.
func (s *Stream) queueRound() {
	o := &s.order
	for _, w := range s.round[s.turn:] {
		if w.merged {
			continue
		}
		if next, ok := s.nextInRing(w); ok {
			w.merged = true
			o.queue = append(o.queue, queuedWatch{w, next})
		}
	}
	clear(s.round)
	s.turn = len(s.round)
	slices.SortStableFunc(o.queue, func(a, b queuedWatch) int { return cmp.Compare(a.next, b.next) })
}

// unqueue moves the watches of the merge queue back to the round, when the stream has stopped merging.
func (s *Stream) unqueue() {
	for _, q := range s.order.queue {
		q.watch.merged = false
		s.round = append(s.round, q.watch)
	}
	s.order.queue = nil
}

// nextInRing returns the revision of the next unsent event in a watch's ring, its buffer of encoded events. ok is false
// if there is no such event, or if the watch is suspended for lack of permission. If the ring lacks the watch's next
// revision, nextInRing queues the watch to read from the store's history.
func (s *Stream) nextInRing(w *watch) (next proto.Revision, ok bool) {
	if w.skipIfSuspended() {
		return 0, false
	}
	w.trimRescued()
	behind := w.cursor.Peek(func(r *run, sent int64) bool {
		next = r.marks[r.after(proto.Revision(sent))].revision
		return false
	})
	if behind {
		s.catchup.add(w)
		s.order.hold(w)
	}
	return next, next != 0
}

// sendEarliest builds a frame for the watch that has the earliest unsent event. The frame has no revision later than
// the next event of any other watch.
func (s *Stream) sendEarliest(p *pull) {
	queue := s.order.queue
	w := queue[0].watch
	if s.joinsLive(w) {
		return
	}
	limit := s.sendLimit()
	if len(queue) > 1 {
		limit = min(limit, queue[1].next)
	}
	if s.readRing(p, w, limit); p.need > 0 {
		return
	}
	s.order.turns--
	next, ok := s.nextInRing(w)
	if !ok {
		shift(&s.order.queue).watch.merged = false
		return
	}
	others := queue[1:]
	earlier := sort.Search(len(others), func(i int) bool { return others[i].next > next })
	copy(queue, others[:earlier])
	queue[earlier] = queuedWatch{w, next}
}
