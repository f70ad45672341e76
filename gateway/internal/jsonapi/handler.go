package jsonapi

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/gateway/conn"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/httpserver"
	"troupe/gateway/internal/wire"
)

// Prefix is the prefix of all paths of the JSON API. BetaPrefix is an older alias for it.
const (
	Prefix     = "/v3/"
	BetaPrefix = "/v3beta/"
)

// Config configures a Handler. All fields are required.
type Config struct {
	// Methods are the gRPC handlers by full method name. A unary method is a stream with one message in each direction.
	Methods   map[string]grpc.StreamDesc
	Codec     *wire.Codec
	Admission *admission.Gateway
	// OriginAllowed reports whether a request may open a websocket. TrustsCookies reports whether a cookie may
	// authenticate that request.
	OriginAllowed, TrustsCookies func(*http.Request) bool
	// Lifetime is the server's context. When it is canceled, all calls and websockets end.
	Lifetime context.Context
	// MessageBytesMax is the largest request that gRPC would receive.
	MessageBytesMax int
}

// Handler serves the paths under Prefix. Its fields may be changed before the first request.
type Handler struct {
	Config
	// BodyTimeout limits the wait for each bodyStepBytes of a request. In a stream of requests, it applies only to
	// messages that are larger than bodyBytesFree, because those hold a memory reservation.
	BodyTimeout time.Duration
	// BodyBytesMax limits the size of one message, counted as its JSON text plus ObjectBytes for each object in it.
	BodyBytesMax int64
	// DiscardBytesMax is how much of a rejected body is read and dropped, so that a client that is still sending gets the
	// response.
	DiscardBytesMax int64

	mux    *runtime.ServeMux
	routes map[string]route
}

// New returns a Handler.
func New(cfg Config) (*Handler, error) {
	h := &Handler{Config: cfg, BodyTimeout: bodyTimeoutDefault, DiscardBytesMax: discardBytesDefault,
		BodyBytesMax: max(bodyBytesDefault, BodyFactor*int64(cfg.MessageBytesMax)), routes: newRoutes(cfg.Methods)}
	// Grpc-Metadata-* headers become metadata, as in etcd. That grants nothing: gRPC clients may send any metadata too.
	h.mux = runtime.NewServeMux(runtime.WithMarshalerOption(runtime.MIMEWildcard, format),
		runtime.WithLegacyHeaderMatching())
	for path := range h.routes {
		if err := h.mux.HandlePath(http.MethodPost, path, func(w http.ResponseWriter, r *http.Request, _ map[string]string) {
			r.Context().Value(callKey{}).(*call).serve(w, r)
		}); err != nil {
			return nil, err
		}
	}
	return h, nil
}

type callKey struct{}

// ServeHTTP serves one call.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := r.Context()
	if client := conn.Of(request); client != nil {
		client.CountAs(&h.Admission.Limits.JSON)
	}
	c := &call{handler: h, route: h.routes[r.URL.Path], onMessage: func() {}}
	c.yield()
	c.body = body{call: c, from: r.Body, memory: h.Admission.Session(request).Reservation(admission.JSONBody)}
	c.body.untimed = c.route.ClientStreams
	defer c.body.memory.Release()
	// When a read fails, net/http cancels the request's context before the reader sees the error. So the call has a
	// context of its own, which is canceled only after a read in progress has had the chance to set the real cause.
	c.ctx, c.end = context.WithCancelCause(context.WithValue(context.WithoutCancel(request), callKey{}, c))
	defer c.end(nil)
	defer context.AfterFunc(request, func() {
		if h.Lifetime.Err() == nil {
			c.yield()
			c.body.reading.Lock()
			defer c.body.reading.Unlock()
		}
		c.end(context.Cause(request))
	})()
	r = r.WithContext(c.ctx)
	r.Body = io.NopCloser(&c.body)
	if isWebsocket(r) {
		h.serveWebsocket(w, r, c)
	} else {
		h.servePlain(w, r, c)
	}
}

// servePlain serves a request that is not a websocket.
func (h *Handler) servePlain(w http.ResponseWriter, r *http.Request, c *call) {
	control := http.NewResponseController(w)
	readUntil := func(t time.Time) { _ = control.SetReadDeadline(t) }
	startTimeout := func() { readUntil(time.Now().Add(h.BodyTimeout)) }
	c.onBodyRead = func() { readUntil(time.Time{}) }
	c.interrupt = func() { readUntil(time.Unix(1, 0)) }
	c.onLargeMessage = startTimeout
	if c.route.ClientStreams {
		c.onMessage = c.onBodyRead
		_ = control.EnableFullDuplex() // or net/http reads the whole body before it responds
	} else {
		startTimeout()
	}
	if c.route.ServerStreams {
		httpserver.Streaming(w)
	}
	c.chunks = httpserver.ChunksOf(w, r)
	h.mux.ServeHTTP(stepWriter{w, c, r.ProtoMajor == 1}, r)
	switch client := conn.Of(c.ctx); {
	case c.body.complete.Load():
		if client != nil {
			client.Uploading.Store(false)
		}
	case status.Code(c.body.failure()) == codes.ResourceExhausted:
		// A client that is still sending when the connection closes would not see the response.
		_ = control.Flush()
		startTimeout()
		_, _ = io.CopyN(io.Discard, c.body.from, h.DiscardBytesMax)
	case c.route.ClientStreams:
		// Interrupt the goroutine that reads the body. net/http would do so too, but would then wait for the rest of the body
		// without a deadline.
		past := time.Unix(1, 0)
		readUntil(past)
		defer readUntil(past) // the reader may have just moved the deadline
		if client != nil && r.ProtoMajor == 1 {
			client.Spent.Store(true) // the connection cannot carry another request
		}
	}
	c.reader.Wait()
}

// stepWriter writes a large response in steps and records progress after each step. Otherwise the gateway would mistake
// a slow client for one that has stopped reading.
type stepWriter struct {
	http.ResponseWriter
	call  *call
	http1 bool
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w stepWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader adds "Connection: close" in these cases:
//   - An HTTP/1.1 stream of requests fails before its body was read to the end. With HTTP/2 only the stream is reset,
//     because the header would end a connection that other requests share.
//   - The gateway wants the client to reconnect, in the hope that it reaches another member (see Conn.Released).
//   - The status is 429, and the connection exceeds the member's limit on connections (see Conn.Kept).
func (w stepWriter) WriteHeader(code int) {
	if w.http1 && code >= http.StatusBadRequest && w.call.route.ClientStreams && !w.call.body.complete.Load() {
		w.Header().Set("Connection", "close")
	}
	client := conn.Of(w.call.ctx)
	if client != nil && (client.Released() || code == http.StatusTooManyRequests && !client.Kept()) {
		w.Header().Set("Connection", "close") // GOAWAY in HTTP/2
	}
	w.ResponseWriter.WriteHeader(code)
}

// Write implements io.Writer.
func (w stepWriter) Write(p []byte) (int, error) {
	return steps{w.ResponseWriter, w.call}.Write(p)
}

// steps writes to any io.Writer in steps of writeBytes, and records the call's progress after each step.
type steps struct {
	to   io.Writer
	call *call
}

// Write implements io.Writer.
func (s steps) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = s.to.Write(p[written:min(written+writeBytes, len(p))])
		written += n
		s.call.wrote()
	}
	return written, err
}

// RewriteBeta replaces BetaPrefix with Prefix in the paths of requests.
func RewriteBeta(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.Path, BetaPrefix); ok {
			r.URL.Path, r.URL.RawPath = Prefix+rest, ""
		}
		next.ServeHTTP(w, r)
	})
}
