package admission

import "time"

const (
	// checkInterval is how often clients are checked while memory is short.
	checkInterval = 3 * time.Second
	// stallMax is how long a client may read nothing while one that does read waits for its memory.
	stallMax = 15 * time.Second
	// stuckMax is how long a single response may stay unread while anybody waits for its memory. gRPC takes turns
	// between streams and reports every 64 KiB, so it is enough for 30 streams at 16 KiB/s, or 2,000 at 1 MiB/s.
	stuckMax = 2 * time.Minute
	// sendQueueStep is how much the kernel's send queue must shrink between checks to count as reading: 16 KiB/s. The
	// queue holds megabytes, so gRPC may see nothing of a slow reader for longer than stallMax.
	sendQueueStep = 48 << 10
)

// eviction closes a session's connection, or ends a download.
type eviction struct {
	session  *Session
	download *Download
	stalled  time.Duration
}

// check is the timer's message. It has the length of the kernel's send queue for each session with unsent responses.
type check map[*Session]int64

func (m check) apply(c *core, now time.Time) {
	c.armed = false
	stalled := make(map[*Session]time.Duration, len(m))
	for s, sendQueue := range m {
		before, open := c.sessions[s]
		if !open {
			continue
		}
		if before-sendQueue >= sendQueueStep && !s.progress.moved.Load() {
			s.creditAll()
		}
		c.sessions[s], stalled[s] = sendQueue, s.progress.stalled(now)
	}
	// short has the shares that anybody has waited for since the last check, urgent those that a reading client has.
	var short, urgent [shares]bool
	for key := range c.queues {
		short[key.share] = true
		urgent[key.share] = urgent[key.share] || stalled[key.session] == 0
	}
	short[reserve], urgent[reserve] = short[responses], urgent[responses]
	for s, silent := range stalled {
		for of, stuck := range s.stuck(now) {
			if urgent[of] && min(silent, stuck) >= stallMax || short[of] && stuck >= stuckMax {
				c.out.evictions = append(c.out.evictions, eviction{session: s, stalled: stuck})
				delete(c.sessions, s)
				break
			}
		}
	}
	c.expire(now)
}

// creditAll records progress for every unsent response: the client reads, but gRPC could not tell which of them.
func (s *Session) creditAll() {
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
