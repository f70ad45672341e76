package watchactor

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"troupe/proto"
)

// etcd sends the events of a stream's watches in the order of their revisions, and clients rely on that: they write
// data, then an announcement, and watch both. Here groups fill their rings independently. So a stream with several
// watches finds the revision up to which all its rings are complete, and merges them up to there.

// noLimit is a revision that no event has.
const noLimit = proto.Revision(math.MaxInt64)

// fillMark says how far a group has come. It has work left while filled is below routed.
type fillMark struct {
	// routed is the last revision that the hub has sent it, and filled the last that is in its rings.
	routed, filled atomic.Int64
}

// orderState is a stream's merge of its rings.
type orderState struct {
	// groups is written by the hub, and has the marks of the stream's groups.
	groups atomic.Pointer[[]*fillMark]
	// complete is a revision up to which every event is in a ring, and its watch has been reported as ready.
	complete proto.Revision
	// queue has the watches with unsent events in their rings, the earliest first.
	queue []queuedWatch
	// turns is how many more frames the queue may send in this round, so that requests and history get theirs.
	turns int
	// awaited is what complete must reach before history is sent.
	awaited proto.Revision
	// barrier wakes the stream when a group that was busy has caught up.
	barrier *barrier
	// holds counts the watches that may have an event at a revision, and must fetch it from history (hold.go).
	holds map[proto.Revision]int
}

type queuedWatch struct {
	watch *watch
	next  proto.Revision // of its next event
}

// merges reports whether the stream keeps the order across watches. A client that is far behind needs whole frames of
// one watch to catch up, and etcd has given up the order by then too.
func (s *Stream) merges() bool { return len(s.watches) > 1 && !s.joining }

// noteComplete runs before Ready, which then reports every watch with an event up to the new revision.
func (s *Stream) noteComplete(passedProgress bool) {
	o := &s.order
	if b := o.barrier; b != nil && b.passed() {
		o.complete = max(o.complete, b.revision)
		o.barrier = nil
	}
	if passedProgress {
		o.complete = max(o.complete, s.progress.barrier.revision)
	}
	complete := s.client.routed.Load() // first, so that the marks cover it
	if groups := o.groups.Load(); groups != nil {
		for _, mark := range *groups {
			if filled := mark.filled.Load(); filled < mark.routed.Load() {
				complete = min(complete, filled)
			}
		}
	}
	o.complete = max(o.complete, proto.Revision(complete))
}

// awaitComplete sends a barrier if something waits for a busy group.
func (s *Stream) awaitComplete() {
	o := &s.order
	waits := o.awaited > o.complete || len(o.queue) > 0 && o.queue[0].next > o.complete
	if waits && o.barrier == nil {
		o.barrier = s.sendBarrier()
	}
}

// sendLimit returns the last revision that may be sent now.
func (s *Stream) sendLimit() proto.Revision {
	limit := min(s.order.complete, s.order.heldAt())
	if b := s.progress.barrier; b != nil {
		return min(limit, b.revision)
	}
	return limit
}

// hasDue reports whether a queued event may be sent now.
func (s *Stream) hasDue() bool {
	return len(s.order.queue) > 0 && s.order.queue[0].next <= s.sendLimit()
}

// historyLimit returns the last revision that history may send without overtaking another watch's live event.
func (s *Stream) historyLimit() proto.Revision {
	switch {
	case !s.merges():
		return noLimit
	case s.hasDue():
		return s.order.queue[0].next
	}
	return s.sendLimit()
}

// queueRound moves the rest of the round to the queue.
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

// unqueue undoes queueRound, for a stream that no longer merges.
func (s *Stream) unqueue() {
	for _, q := range s.order.queue {
		q.watch.merged = false
		s.round = append(s.round, q.watch)
	}
	s.order.queue = nil
}

// nextInRing returns the revision of a watch's next live event. A watch that is behind goes to history instead.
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

// sendEarliest builds a frame for the watch with the earliest event, up to the next event of another.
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
