package watchactor

import (
	"slices"

	"troupe/proto"
)

// If a new watch starts at a compacted revision, etcd confirms the watch at once, and cancels it up to 100 ms later.
// Some clients, such as older releases of go-zero, then ask for the same revision again without a pause. Only etcd's
// delay keeps them from doing so thousands of times a second, so troupe delays the cancellation too.
//
// Such a watch is never registered for events, and does not delay any other watch. It only occupies its watch ID.

// delayedCompaction is the pending cancellation of a watch that starts at a compacted revision. It is sent when the
// timer compactionsDue fires.
type delayedCompaction struct {
	id int64
	at proto.Revision
}

// reportCompactedLater cancels a watch that has just been confirmed, like reportCompacted, but after a delay of up to
// compactedDelay.
func (s *Stream) reportCompactedLater(id int64, at proto.Revision) {
	if len(s.delayed) == delayedMax {
		s.reportDelayed()
	}
	if len(s.delayed) == 0 {
		s.progress.self.Arm("compactions", compactedDelay, compactionsDue{})
	}
	s.delayed = append(s.delayed, delayedCompaction{id, at})
}

// reportDelayed queues all delayed cancellations now. The stream must call it before it sends a progress response for
// the whole stream. A client applies such a response to every watch that it believes to be running. After a
// reconnection, the client would resume a watch with a pending cancellation at the progress revision, and silently miss
// the compacted events.
func (s *Stream) reportDelayed() {
	for _, d := range s.delayed {
		s.reportCompacted(d.id, d.at)
	}
	s.delayed = nil
}

// delayedIndex returns the index of a watch's pending cancellation in s.delayed, or -1 if the watch has none.
func (s *Stream) delayedIndex(id int64) int {
	return slices.IndexFunc(s.delayed, func(d delayedCompaction) bool { return d.id == id })
}
