package watchactor

import (
	"slices"

	"troupe/proto"
)

// etcd confirms a watch from a compacted revision at once, and cancels it up to 100 ms later. Some clients, such as
// older releases of go-zero, then ask for the same revision again without a pause. That delay is all that keeps them
// from doing so thousands of times a second, so this stream delays the cancellation too.
//
// Such a watch is never registered, and holds up no other. Only its ID is taken.

// delayedCompaction is a cancellation that waits for compactionsDue.
type delayedCompaction struct {
	id int64
	at proto.Revision
}

// reportCompactedLater is reportCompacted for a watch that has just been confirmed.
func (s *Stream) reportCompactedLater(id int64, at proto.Revision) {
	if len(s.delayed) == delayedMax {
		s.reportDelayed()
	}
	if len(s.delayed) == 0 {
		s.progress.self.Arm("compactions", compactedDelay, compactionsDue{})
	}
	s.delayed = append(s.delayed, delayedCompaction{id, at})
}

// reportDelayed ends the delay. It must precede a progress response for the whole stream: a client applies that to
// every watch that it takes for running, and after a reconnection would resume beyond the compacted events.
func (s *Stream) reportDelayed() {
	for _, d := range s.delayed {
		s.reportCompacted(d.id, d.at)
	}
	s.delayed = nil
}

// delayedIndex returns -1 if no cancellation of that watch waits.
func (s *Stream) delayedIndex(id int64) int {
	return slices.IndexFunc(s.delayed, func(d delayedCompaction) bool { return d.id == id })
}
