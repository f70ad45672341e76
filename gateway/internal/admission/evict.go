package admission

import (
	"cmp"
	"slices"
	"time"

	"troupe/gateway/conn"
)

const (
	// checkInterval is how often clients are checked while memory is tight.
	checkInterval = time.Second
	// stallMax is how long a response may stay unread while memory is short.
	stallMax = 15 * time.Second
	// readStep is how much a socket must deliver to count as reading. Responses alone do not show a slow reader: the
	// send queue may hold many, and gRPC spreads its writes over all streams.
	readStep = 64 << 10
	// backlogMin is the send queue from which the network is the bottleneck: one HTTP/2 frame.
	backlogMin = 16 << 10
)

// eviction closes a session's connection, or ends a download.
type eviction struct {
	session  *Session
	download *Download
	stalled  time.Duration
	unread   int64 // bytes of the session
}

// check is the timer's message. It has the output of each session with unsent responses.
type check map[*Session]conn.Output

func (m check) apply(c *core, now time.Time) {
	var stalled []eviction
	for s, output := range m {
		before, open := c.sessions[s]
		if !open {
			continue
		}
		if output.Delivered-before.Delivered >= readStep {
			c.sessions[s] = output
			if min(before.Queued, output.Queued) >= backlogMin {
				s.noteProgress()
			}
		}
		bytes, longest := s.unread(now)
		if bytes > 0 {
			stalled = append(stalled, eviction{session: s, stalled: longest, unread: bytes})
		}
	}
	waiting := len(c.queues) > 0
	if c.pool.refused.Swap(false) || waiting || c.pool.free() < 0 {
		c.evict(stalled)
	}
	c.out.remeasure = waiting
	c.expire(now)
}

// evict is the rule for a shortage: the stalled connections are closed, the largest first, until what they hold is too
// little to keep any response waiting. So a flood of calls does not cost a client its connection for one unread event.
func (c *core) evict(stalled []eviction) {
	slices.SortFunc(stalled, func(a, b eviction) int { return cmp.Compare(b.unread, a.unread) })
	var unread int64
	for _, e := range stalled {
		unread += e.unread
	}
	harmless := c.pool.forMessages() / headroomDivisor
	for _, e := range stalled {
		if min(unread, c.pool.responseBytes()) <= harmless { // the second counts a shared event once
			return
		}
		unread -= e.unread
		c.out.evictions = append(c.out.evictions, e)
		delete(c.sessions, e.session)
	}
}

// noteProgress records progress for every unsent response: on a saturated connection, each may just await its turn.
func (s *Session) noteProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		r.Progress()
	}
}

// unread returns the size of the session's responses that have not moved for stallMax, and the longest such time.
func (s *Session) unread(now time.Time) (bytes int64, longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		stalled := r.progress.stalled(now)
		if stalled >= stallMax {
			bytes += r.bytes
			longest = max(longest, stalled)
		}
	}
	return bytes, longest
}
