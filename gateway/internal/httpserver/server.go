package httpserver

import (
	"context"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/conn"
)

const (
	// httpHeaderTimeout and httpIdleTimeout bound an HTTP/1.1 connection that sends slowly or nothing.
	httpHeaderTimeout = 10 * time.Second
	httpIdleTimeout   = 2 * time.Minute
	// httpHeaderBytesMax bounds the header of an HTTP/1.1 request; health probes and scrapers send a few hundred bytes.
	httpHeaderBytesMax = 64 << 10
	// http2StreamsMax bounds the requests on one HTTP/2 connection that is not gRPC.
	http2StreamsMax = 250
	// http2WindowBytes bounds the unread request bodies of such a connection, and http2FrameBytesMax its read buffer.
	http2WindowBytes   = 256 << 10
	http2FrameBytesMax = 16 << 10
)

// Factory is what the servers of all ports share.
type Factory struct {
	Admission *admission.Gateway
	// Lifetime ends all requests.
	Lifetime context.Context
	Pace     Pace
	Log      zerolog.Logger
}

// New returns a server for the HTTP connections of a conn.Port.
func (f *Factory) New(handler http.Handler) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // the port has terminated TLS, and passes on no other HTTP/2
	return &http.Server{
		Handler:     f.wrap(handler),
		BaseContext: func(net.Listener) context.Context { return f.Lifetime },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			// For conn.Of. There is no AuthInfo, because a JSON call must not take its user from a certificate.
			return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr()})
		},
		Protocols: &protocols,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: http2StreamsMax, MaxReadFrameSize: http2FrameBytesMax,
			MaxReceiveBufferPerConnection: http2WindowBytes, MaxReceiveBufferPerStream: http2WindowBytes / 2,
			WriteByteTimeout: DefaultPace.Stream},
		ReadHeaderTimeout: httpHeaderTimeout,
		IdleTimeout:       httpIdleTimeout,
		MaxHeaderBytes:    httpHeaderBytesMax,
		ConnState:         endRequest,
		ErrorLog:          quietLogger(f.Log),
	}
}

// wrap wraps every HTTP handler. It counts the request so that Stop can wait for it, protects the connection from
// eviction, sets Request.TLS and puts deadlines on the response. A drain does not wait for pages: probes ask again.
func (f *Factory) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.Admission.Pages.Enter()
		defer f.Admission.Pages.Leave()
		if c := conn.Of(r.Context()); c != nil {
			running := c.BeginRequest()
			defer c.EndRequest()
			c.Uploading.Store(r.ProtoMajor == 1 && r.ContentLength != 0)
			if state := c.TLS(); state != nil {
				r = r.WithContext(r.Context()) // a copy
				r.TLS = state
			}
			if c.Limit() != nil { // a client's connection, not a peer's
				paced := &pacedWriter{ResponseWriter: w, pace: f.Pace, conn: c, http2: r.ProtoMajor == 2}
				paced.streams.Store(strings.HasPrefix(r.URL.Path, "/debug/pprof/")) // these pause between writes
				defer paced.finish()
				w = paced
			}
			if running > 1 { // the connection's slot covers one request
				if !f.Admission.Limits.HTTP2.Enter() {
					http.Error(w, "etcdserver: too many requests", http.StatusTooManyRequests)
					return
				}
				defer f.Admission.Limits.HTTP2.Leave()
			}
		}
		switch {
		case r.ProtoMajor == 2 && conn.IsGRPC(r.Header.Get("Content-Type")):
			refuseGRPC(w)
		case f.Lifetime.Err() == nil:
			next.ServeHTTP(w, r)
		}
	})
}

// refuseGRPC answers a gRPC call that has reached the HTTP server. It also sends GOAWAY, so that a proxy that has used
// the connection for a health check retries on a new one.
func refuseGRPC(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Connection", "close")
	h.Set("Content-Type", "application/grpc")
	h.Set("Grpc-Status", strconv.Itoa(int(codes.Unavailable)))
	h.Set("Grpc-Message", "this connection serves HTTP only; gRPC needs its own connection to --listen-client-urls")
}

// endRequest runs in the connection's goroutine when net/http keeps a connection after a response. It closes one whose
// HTTP/1.1 request was not read to its end, which would otherwise hold its slot until the idle timeout.
func endRequest(accepted net.Conn, state http.ConnState) {
	c := conn.At(accepted.RemoteAddr())
	if c == nil || state != http.StateIdle {
		return
	}
	c.Uploading.Store(false)
	if c.Spent.Load() {
		c.Linger()
	}
}

// quietLogger sends what net/http says about single connections to the debug level: clients that speak nonsense must
// not fill the log.
func quietLogger(to zerolog.Logger) *log.Logger {
	return log.New(lineWriter{to}, "", 0)
}

type lineWriter struct{ to zerolog.Logger }

// Write implements io.Writer.
func (w lineWriter) Write(p []byte) (int, error) {
	w.to.Debug().Str("detail", string(p)).Msg("http connection")
	return len(p), nil
}
