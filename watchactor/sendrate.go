package watchactor

import "time"

// sendRate measures how fast a client reads. It counts the bytes sent, and forgets them over sendRateWindow.
type sendRate struct {
	bytes int
	at    time.Time
}

func (r *sendRate) recent(now time.Time) int {
	left := max(sendRateWindow-now.Sub(r.at), 0)
	return int(int64(r.bytes) * int64(left) / int64(sendRateWindow))
}

func (r *sendRate) add(now time.Time, bytes int) {
	if r.bytes > 0 {
		bytes += r.recent(now)
	}
	r.bytes, r.at = bytes, now
}

// extraBytes returns how much larger than usual the stream's next response may be.
//
// Every response waits for the scheduler and for gRPC, and a piece of history also for the reader and the disk. On a
// busy member that takes milliseconds whatever the size, so a fixed size limits a watch to less than the write rate.
// A response may therefore have half of what the client has just read. Slow, stalled and paced streams get no extra.
func (s *Stream) extraBytes() int {
	b := s.client.cfg.bounds
	usual := 2 * b.catchupBytes // a piece with its previous values
	if s.rate.bytes/2 <= usual {
		return 0
	}
	return min(max(s.rate.recent(s.client.sys.Clock().Now())/2-usual, 0), s.client.extraBytesMax())
}
