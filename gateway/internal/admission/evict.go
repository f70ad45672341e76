package admission

import (
	"time"

	"troupe/gateway/internal/conn"
)

const (
	// checkInterval is how often clients are checked while memory is short.
	checkInterval = 3 * time.Second
	// stallMax is how long a client may read nothing while one that does read waits for its memory.
	stallMax = 15 * time.Second
	// stuckMax is how long a single response may stay unread while anybody waits for its memory.
	stuckMax = 2 * time.Minute
	// readStep is how much a socket must deliver to count as reading. Responses alone do not show a slow reader: the
	// send queue holds megabytes, and gRPC spreads its writes over all streams.
	readStep = 64 << 10
	// backlogMin is the send queue from which the network is the bottleneck: one HTTP/2 frame.
	backlogMin = 16 << 10
)

// eviction closes a session's connection, or ends a download.
type eviction struct {
	session  *Session
	download *Download
	stalled  time.Duration
}

// check is the timer's message. It has the output of each session with unsent responses.
type check map[*Session]conn.Output

func (m check) apply(c *core, now time.Time) {
	stalled := make(map[*Session]time.Duration, len(m))
	for s, output := range m {
		before, open := c.sessions[s]
		if !open {
			continue
		}
		if output.Delivered-before.Delivered >= readStep {
			c.sessions[s] = output
			s.progress.moved.Store(true)
			if min(before.Queued, output.Queued) >= backlogMin {
				s.noteProgress()
			}
		}
		stalled[s] = s.progress.stalled(now)
	}
	// short has the shares that anybody has waited for since the last check, urgent those that a reading client has.
	var short, urgent, overdrawn [shares]bool
	for of := range shares {
		overdrawn[of] = c.budget.overdrawn[of].Swap(false)
	}
	for key := range c.queues {
		short[key.share] = true
		urgent[key.share] = urgent[key.share] || stalled[key.session] == 0
	}
	short[reserve], urgent[reserve] = short[responses] || short[bulk], urgent[responses] || urgent[bulk]
	for s, silent := range stalled {
		for of, stuck := range s.stuck(now) {
			if stuck >= stallMax && (overdrawn[of] || urgent[of] && silent >= stallMax) || short[of] && stuck >= stuckMax {
				c.out.evictions = append(c.out.evictions, eviction{session: s, stalled: stuck})
				delete(c.sessions, s)
				break
			}
		}
	}
	c.expire(now)
}

// noteProgress records progress for every unsent response: on a saturated connection, each may just await its turn.
func (s *Session) noteProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		r.Progress()
	}
}

// stuck returns, for each share, the longest time for which one of the session's unsent responses has not moved.
func (s *Session) stuck(now time.Time) (longest [shares]time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.unsent {
		longest[r.share] = max(longest[r.share], r.progress.stalled(now))
	}
	return longest
}
