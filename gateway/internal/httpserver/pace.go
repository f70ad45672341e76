package httpserver

import (
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"troupe/gateway/conn"
)

// Pace is how slowly a client may read. One that never reads would otherwise keep a handler, a connection slot and the
// response for ever. A handler may take any time before it writes.
type Pace struct {
	// Response is the time for each write of up to pacedWriteBytes.
	Response time.Duration
}

// DefaultPace requires 13 kbit/s.
var DefaultPace = Pace{Response: 40 * time.Second}

// Streaming marks a response as having no end. Its client may pause for any time, because it may not be able to resume
// the stream. Like a gRPC client, it is evicted if others need its memory.
func Streaming(w http.ResponseWriter) {
	if paced, ok := w.(*pacedWriter); ok {
		paced.streams.Store(true)
	}
}

// pacedWriteBytes is how much is written under one deadline.
const pacedWriteBytes = 64 << 10

// pacedWriter is an http.ResponseWriter of which each write has a deadline.
type pacedWriter struct {
	http.ResponseWriter
	pace Pace
	conn *conn.Conn
	// http2 says that deadlines apply to the stream, because other requests share the connection.
	http2 bool
	// streams says that the response has no end.
	streams atomic.Bool
}

// Unwrap is how http.ResponseController finds the rest of the writer.
func (w *pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements io.Writer.
func (w *pacedWriter) Write(p []byte) (int, error) { return w.writeTo(w.ResponseWriter, p) }

// writeTo writes to the response, or to its connection.
func (w *pacedWriter) writeTo(to io.Writer, p []byte) (written int, err error) {
	defer w.suspend()
	for {
		w.extend()
		n, err := to.Write(p[written:min(written+pacedWriteBytes, len(p))])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// Flush implements http.Flusher.
func (w *pacedWriter) Flush() {
	defer w.suspend()
	w.extend()
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

// extend sets the deadline for what is written next.
func (w *pacedWriter) extend() {
	var deadline time.Time
	if !w.streams.Load() {
		deadline = time.Now().Add(w.pace.Response)
	}
	w.setDeadline(deadline)
}

// suspend lifts an HTTP/2 deadline between writes: it would reset the stream even if no write were waiting.
func (w *pacedWriter) suspend() {
	if w.http2 {
		w.setDeadline(time.Time{})
	}
}

func (w *pacedWriter) setDeadline(deadline time.Time) {
	if w.http2 {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(deadline)
	} else {
		_ = w.conn.SetWriteDeadline(deadline)
	}
}

// finish sets the deadline for what the server has kept back of the response.
func (w *pacedWriter) finish() { w.setDeadline(time.Now().Add(w.pace.Response)) }
