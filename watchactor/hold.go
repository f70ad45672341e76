package watchactor

import "troupe/proto"

// Watches normally read from rings, the shared buffers of encoded events. A revision that is too large for the rings is
// left out, which is called a gap, and watches read that revision from the store's history (see loading.go). These
// watches have kept up, so etcd would deliver their events in revision order with the stream's other watches. To keep
// that order, a watch that has reached a short gap holds the stream back: the other watches send no later revision
// until the watch has passed the gap.

// heldGapMax is the length, in revisions, of the longest gap at which a watch holds back the other watches of its
// stream, to keep the stream's events in revision order. A gap is a range of revisions that the watch's ring (its
// buffer of encoded events) lacks, so that the watch must read them from the store. A longer gap counts as a backlog,
// for which no other watch waits.
const heldGapMax = 1024

// hold makes the stream's other watches wait for w, if w has reached a gap of at most heldGapMax revisions that its
// ring (its buffer of encoded events) lacks. The other watches then send nothing after the first revision that w lacks.
// w must be in s.catchup, the queue of watches that read from the store's history.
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
