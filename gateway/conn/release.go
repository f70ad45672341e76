package conn

import (
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// goAwayFrame is a GOAWAY with no error and the highest stream ID, so it cancels no call (RFC 9113, section 6.8).
const goAwayFrame = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff\x00\x00\x00\x00"

// refusalMemory is how long a refusal counts beyond the delay. It outlasts the back-off of a client that retries.
const refusalMemory = 5 * time.Minute

// release is the state of asking a client to reconnect.
type release struct {
	firstRefusal atomic.Int64 // the connection's age then, or 0
	lastRefusal  atomic.Int64
	outage       atomic.Uint64 // of the last refusal
	asked        atomic.Bool
	grpc         atomic.Pointer[grpcConn] // nil without gRPC, and once GOAWAY has been sent
}

// Refused notes a call that another member might have served. If the first such call was at least delay ago, it
// asks the client to use a new connection. Running calls go on, and the client closes this one after the last.
// In another outage, or after a long time without a refusal, the next is the first again.
func (c *Conn) Refused(outage uint64, delay time.Duration) {
	r, age := &c.release, int64(time.Since(c.Since))
	sameOutage := r.outage.Load() == outage
	gap, first := time.Duration(age-r.lastRefusal.Load()), r.firstRefusal.Load()
	defer r.lastRefusal.Store(age) // last, so that a concurrent call sees either the gap or the new first refusal
	defer r.outage.Store(outage)
	if first == 0 || !sameOutage || gap > delay+refusalMemory {
		r.firstRefusal.Store(age)
	} else if age-first >= int64(delay) {
		r.asked.Store(true)
		r.goAway()
	}
}

// ForgetRefusals makes the next refusal the first.
func (c *Conn) ForgetRefusals() { c.release.firstRefusal.Store(0) }

// Released reports whether the client should reconnect. An HTTP handler then responds with "Connection: close".
func (c *Conn) Released() bool { return c.release.asked.Load() }

// goAway writes the frame itself, because grpc-go can only drain all connections at once. If grpc-go is in the middle
// of a write, that is left to the next refusal.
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

// insist is goAway for a connection that will soon be closed, so no later refusal could make up for a busy moment.
// It does not wait for the client.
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

// sendDueGoAway leaves it to the next write if a frame is incomplete. The caller holds the writing lock.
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
