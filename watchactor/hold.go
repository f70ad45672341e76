package watchactor

import "troupe/proto"

// A revision that is too large for the rings leaves a gap there, and is read from history (loading.go). Its watches
// have kept up, and etcd keeps their order. So until a watch has passed a short gap, the others send nothing later.

// heldGapMax is the longest gap that holds, in revisions. A longer one is a backlog, for which no other watch waits.
const heldGapMax = 1024

// hold counts a watch of the catch-up queue at the first revision that it lacks, if it has reached a short gap.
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

// heldAt returns the last revision that no hold keeps from being sent.
func (o *orderState) heldAt() proto.Revision {
	limit := noLimit
	for revision := range o.holds {
		limit = min(limit, revision)
	}
	return limit
}

// limitBeside is historyLimit without the watch's own hold.
func (s *Stream) limitBeside(w *watch) proto.Revision {
	if w.holdsAt != 0 {
		s.order.unhold(w)
		defer s.order.hold(w)
	}
	return s.historyLimit()
}
