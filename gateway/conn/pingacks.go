package conn

import (
	"io"
	"sync"
	"time"
)

// The frame header and the size of an HTTP/2 ping acknowledgement (RFC 9113, section 6.7).
const (
	pingAckHeader = "\x00\x00\x08\x06\x01\x00\x00\x00\x00"
	pingAckBytes  = frameHeaderBytes + 8
)

// ackJoiner saves system calls by delaying a write that consists only of an HTTP/2 ping acknowledgement. It sends the
// acknowledgement with the next write, or after pingAckDelay. gRPC clients send a ping with nearly every request to
// estimate bandwidth, so acknowledging each at once would cost one more system call per request.
//
// ackJoiner never reorders bytes, so it need not track frame boundaries. Payload that happens to look like an
// acknowledgement is merely delayed.
type ackJoiner struct {
	to io.Writer

	mu    sync.Mutex
	held  []byte
	timer *time.Timer
	armed bool
	err   error // the error of the first failed write
}

// Write implements io.Writer.
func (a *ackJoiner) Write(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.err != nil:
	case len(a.held) == 0 && len(p) == pingAckBytes && string(p[:frameHeaderBytes]) == pingAckHeader:
		a.held = append(a.held, p...)
		a.arm()
	case len(a.held) > 0 && len(p) <= joinedBytesMax:
		a.held = append(a.held, p...)
		a.flush()
	default:
		if a.flush(); a.err == nil {
			_, a.err = a.to.Write(p)
		}
	}
	if a.err != nil {
		return 0, a.err
	}
	return len(p), nil
}

// arm starts the timer, unless it is still running for an earlier acknowledgement. The caller holds the lock.
func (a *ackJoiner) arm() {
	switch {
	case a.armed:
	case a.timer == nil:
		a.timer = time.AfterFunc(pingAckDelay, a.expire)
	default:
		a.timer.Reset(pingAckDelay)
	}
	a.armed = true
}

func (a *ackJoiner) expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.armed = false
	a.flush()
}

// flush writes the held bytes. The caller holds the lock.
func (a *ackJoiner) flush() {
	if len(a.held) > 0 {
		_, a.err = a.to.Write(a.held)
		a.held = a.held[:0]
	}
}
