package conn

import (
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// goAwayFrame is a GOAWAY with no error and the highest stream ID, so it cancels no call (RFC 9113, section 6.8).
const goAwayFrame = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff\x00\x00\x00\x00"

// refusalMemory is how much longer than its delay Conn.Refused remembers a refusal. It is longer than the back-off of a
// client that retries.
const refusalMemory = 5 * time.Minute

// release holds the state that decides when a client is asked to reconnect, so that a load balancer can send it to
// another member.
type release struct {
	firstRefusal atomic.Int64 // the connection's age at the first refusal, or 0
	lastRefusal  atomic.Int64
	outage       atomic.Uint64 // the outage number at the last refusal
	asked        atomic.Bool
	grpc         atomic.Pointer[grpcConn] // nil without gRPC, and once GOAWAY has been sent
}

// Refused records that a call was rejected which another member might have served. If the first such refusal was at
// least delay ago, Refused asks the client to open a new connection. Running calls continue, and the client closes this
// connection after the last of them.
//
// outage is a number that changes whenever the member's state does, for example when it loses or regains its quorum. A
// refusal counts as the first again if outage has changed since the previous one, or if the previous one was long ago
// (see refusalMemory).
func (c *Conn) Refused(outage uint64, delay time.Duration) {
	r, age := &c.release, int64(time.Since(c.Since))
	sameOutage := r.outage.Load() == outage
	gap, first := time.Duration(age-r.lastRefusal.Load()), r.firstRefusal.Load()
	// Store lastRefusal last, so that a concurrent call sees either the long gap or the new firstRefusal.
	defer r.lastRefusal.Store(age)
	defer r.outage.Store(outage)
	if first == 0 || !sameOutage || gap > delay+refusalMemory {
		r.firstRefusal.Store(age)
	} else if age-first >= int64(delay) {
		r.asked.Store(true)
		r.goAway()
	}
}

// ForgetRefusals resets the connection's refusals, so that the next call of Refused starts the delay again.
func (c *Conn) ForgetRefusals() { c.release.firstRefusal.Store(0) }

// Released reports whether the client should reconnect. An HTTP handler then responds with "Connection: close".
func (c *Conn) Released() bool { return c.release.asked.Load() }

// goAway sends GOAWAY on this one connection. It writes the frame itself, because grpc-go can only drain all its
// connections at once. If grpc-go is in the middle of a write, goAway does nothing, and the next refusal tries again.
func (r *release) goAway() {
	g := r.grpc.Load()
	if g == nil || !g.writing.TryLock() {
		return
	}
	defer g.writing.Unlock()
	if r.grpc.CompareAndSwap(g, nil) {
		g.goAwayDue = true
		g.sendDueGoAway()
	}
}

// insist is like goAway, but sends the frame even if grpc-go is in the middle of a write, by waiting in a new
// goroutine. It is for a connection that will soon be closed, where no later refusal would try again. insist never
// blocks.
func (r *release) insist() {
	r.asked.Store(true)
	if g := r.grpc.Swap(nil); g != nil {
		go func() {
			g.writing.Lock()
			defer g.writing.Unlock()
			g.goAwayDue = true
			g.sendDueGoAway()
		}()
	}
}

// sendDueGoAway writes the GOAWAY frame if one is due. If grpc-go has written only part of a frame, GOAWAY stays due
// until the next write. The caller holds the writing lock.
func (c *grpcConn) sendDueGoAway() {
	if c.goAwayDue && c.window.betweenFrames() {
		c.goAwayDue = false
		_, _ = c.acks.Write([]byte(goAwayFrame)) // grpc-go gets the error at its next write
	}
}

// betweenFrames reports whether the last frame is complete, and no CONTINUATION must follow it.
func (w *window) betweenFrames() bool {
	kind, flags := http2.FrameType(w.header[3]), http2.Flags(w.header[4])
	headers := kind == http2.FrameHeaders || kind == http2.FrameContinuation
	return w.headerBytes == 0 && w.payload == 0 && (!headers || flags.Has(http2.FlagHeadersEndHeaders))
}
