package watchactor

import "troupe/proto"

// A revision that is too large for the rings leaves a gap in them, and watches read that revision from history (see
// loading.go). These watches have kept up, so etcd would deliver their events in revision order with the stream's other
// watches. To keep that order, a watch that has reached a short gap holds the stream back: the other watches send no
// later revision until the watch has passed the gap.

// heldGapMax is the length, in revisions, of the longest gap at which a watch holds back the other watches of its
// stream. A longer gap counts as a backlog, for which no other watch waits.
const heldGapMax = 1024

// hold makes the stream's other watches wait for w, if w has reached a short gap in its ring. It records the hold at
// the first revision that w lacks. w must be in the catch-up queue.
func (o *orderState) hold(w *watch) {
	o.unhold(w)
	first, last, reached := w.cursor.AtGap()
	if !reached || last-first >= heldGapMax || proto.Revision(last) <= w.created {
		return
	}
	if o.holds == nil {
		o.holds = map[proto.Revision]int{}
	}
	w.holdsAt = max(proto.Revision(first), w.created)
	o.holds[w.holdsAt]++
}

func (o *orderState) unhold(w *watch) {
	if w.holdsAt == 0 {
		return
	}
	if o.holds[w.holdsAt]--; o.holds[w.holdsAt] == 0 {
		delete(o.holds, w.holdsAt)
	}
	w.holdsAt = 0
}

// heldAt returns the lowest revision at which a watch holds the stream back, or noLimit. The stream must not send any
// later revision.
func (o *orderState) heldAt() proto.Revision {
	limit := noLimit
	for revision := range o.holds {
		limit = min(limit, revision)
	}
	return limit
}

// limitBeside returns historyLimit as it would be if w did not hold the stream back, so that w does not wait for
// itself.
func (s *Stream) limitBeside(w *watch) proto.Revision {
	if w.holdsAt != 0 {
		s.order.unhold(w)
		defer s.order.hold(w)
	}
	return s.historyLimit()
}
