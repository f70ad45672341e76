package admission

import (
	"cmp"
	"slices"
	"time"

	"troupe/gateway/conn"
)

const (
	// checkInterval is how often the actor looks for clients that do not read, while memory is tight.
	checkInterval = time.Second
	// stallMax is how long a response may stay unread while memory is short.
	stallMax = 15 * time.Second
	// readStep is how many bytes a socket must deliver for its client to count as reading. The completion of responses
	// alone would not reveal a slow reader: the kernel's send queue may hold many responses, and gRPC spreads its writes
	// over all streams.
	readStep = 64 << 10
	// backlogMin is the length of the kernel's send queue from which the network counts as the bottleneck. It is one
	// HTTP/2 frame.
	backlogMin = 16 << 10
)

// eviction is the effect that closes a session's connection, or ends a download.
type eviction struct {
	session  *Session
	download *Download
	stalled  time.Duration
	unread   int64 // the bytes of the session's stalled responses
}

// check is the message of the periodic timer. It holds the current Output of each session that has unsent responses.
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

// evict handles a memory shortage by closing connections whose clients have stopped reading, starting with the one that
// has the most unread bytes. It stops once the remaining unread bytes are at most an eighth of the memory for messages,
// which is too little to keep a response waiting. So when a flood of calls causes the shortage, a client does not lose
// its connection over one unread event.
func (c *core) evict(stalled []eviction) {
	slices.SortFunc(stalled, func(a, b eviction) int { return cmp.Compare(b.unread, a.unread) })
	var unread int64
	for _, e := range stalled {
		unread += e.unread
	}
	harmless := c.pool.forMessages() / headroomDivisor
	for _, e := range stalled {
		// unread counts an event once for each of its watchers, whereas responseBytes counts a shared event only once.
		if min(unread, c.pool.responseBytes()) <= harmless {
			return
		}
		unread -= e.unread
		c.out.evictions = append(c.out.evictions, e)
		delete(c.sessions, e.session)
	}
}

// noteProgress records progress for every unsent response of the session. On a saturated connection, a response that
// has not moved may just be waiting for its turn.
func (s *Session) noteProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		r.Progress()
	}
}

// unread returns the total size of the session's responses that have made no progress for stallMax, and the longest
// time that one of them has stalled.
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
