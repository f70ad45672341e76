package watchactor

import "time"

// sendRate estimates how fast a client reads. It counts the bytes that were sent, and lets that count decay to zero
// over sendRateWindow.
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

// extraBytes returns by how many bytes the stream's next frame (the responses that one call of Next returns) may exceed
// the usual size.
//
// Every frame waits for Go's scheduler and for gRPC. A frame of history also waits for the history reader and for the
// disk. On a busy member, these waits take milliseconds whatever the frame's size. With frames of a fixed size, a watch
// could therefore be slower than the writes, and never catch up. So a frame may be half as large as the amount that the
// client has read recently, with at most extraBytesMax extra bytes. A stream that is slow, stalled or rate-limited
// reads too little to get extra bytes.
func (s *Stream) extraBytes() int {
	b := s.client.cfg.bounds
	usual := 2 * b.catchupBytes // the usual size of a chunk of history with its previous values
	if s.rate.bytes/2 <= usual {
		return 0
	}
	return min(max(s.rate.recent(s.client.sys.Clock().Now())/2-usual, 0), s.client.extraBytesMax())
}
